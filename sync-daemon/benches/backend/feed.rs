//! A part of the benchmark.

pub(crate) async fn run(_program: &std::path::Path) -> anyhow::Result<()> {
    anyhow::bail!("this benchmark is not written yet")
}
