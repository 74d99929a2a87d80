//! `--only 'shops/7/*'` carried nothing, and a star that is no wildcard matched nothing without a word.

use crate::support::{Process, free_address, program};

#[tokio::test(flavor = "multi_thread")]
async fn only_takes_a_prefix_that_ends_in_a_star() {
    let dir = tempfile::tempdir().unwrap();
    let shop = Process::start(dir.path(), free_address(), &["--only", "shops/7/*"]).await;
    assert_eq!(shop.status().await.prefixes, ["shops/7/"]);
}

#[test]
fn a_star_that_is_no_wildcard_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("sync.toml"), r#"only = ["shops/*/prices"]"#).unwrap();
    for (line, warnings) in [
        ("run --check-config --data-dir data --config sync.toml", 1),
        ("run --check-config --data-dir data --retention shops/*/log/=1d --send-first */alarms", 2),
        ("run --check-config --data-dir data --retention shops/*=1d --only shops/* --allow-relay *", 0),
        ("access-token --keys keys --read shops/*/prices --write shops/**", 2),
        ("access-token --keys keys --read * --write shops/7/*", 0),
    ] {
        let args = Vec::from_iter(line.split(' '));
        let (code, said) = program(&args).in_dir(dir.path()).run_blocking().code_and_text();
        assert_eq!(code, 0, "{line}: {said}");
        assert_eq!(said.matches("is not a wildcard").count(), warnings, "{line}: {said}");
    }
}
