//! The attacks on a whole cluster. Each runs `soak` in a child process: with its usual faults, on a lossy
//! network, or with skewed clocks.

use std::process::Stdio;

use serde_json::Value;
use sync_daemon_store::platform::private;
use tokio::process::Command;

use super::{ChaosArgs, ProcessGroup, Tally, is_installed, progress, temp_dir};

/// Drops 5% of the packets on the loopback interface of a separate network namespace.
const PACKET_LOSS_SCRIPT: &str = "ip link set lo up && { \
    { nft add table inet f && nft add chain inet f in '{ type filter hook input priority 0; }' && \
      nft add rule inet f in meta l4proto tcp numgen random mod 100 '<' 5 drop; } 2>/dev/null || \
    iptables -A INPUT -p tcp -m statistic --mode random --probability 0.05 -j DROP; }";

pub(super) async fn random_faults(args: &ChaosArgs) -> anyhow::Result<Tally> {
    run_soak(args, "kills, pauses, links", &[], &[]).await
}

pub(super) async fn packet_loss(args: &ChaosArgs) -> anyhow::Result<Tally> {
    let in_namespace = |script: &str| {
        ["unshare", "-rn", "sh", "-c", script, "sh"].into_iter().map(str::to_owned).collect::<Vec<_>>()
    };
    let probe = in_namespace(PACKET_LOSS_SCRIPT);
    let mut command = Command::new("unshare");
    command.args(probe.iter().skip(1)).stdout(Stdio::null()).stderr(Stdio::null());
    if !command.status().await.is_ok_and(|status| status.success()) {
        return Ok(Tally::skipped(
            "cannot create a network namespace with a packet filter (needs unshare, ip, and nft or iptables)",
        ));
    }
    run_soak(
        args,
        "5% of the packets dropped",
        &in_namespace(&format!("{PACKET_LOSS_SCRIPT} && exec \"$@\"")),
        &["--faults", "0"],
    )
    .await
}

pub(super) async fn clock_skew(args: &ChaosArgs) -> anyhow::Result<Tally> {
    if !cfg!(target_os = "linux") {
        return Ok(Tally::skipped("skewing clocks requires Linux"));
    }
    if !is_installed("faketime", "--version").await {
        return Ok(Tally::skipped("faketime is not installed"));
    }
    run_soak(args, "clocks years apart", &[], &["--clocks"]).await
}

/// Runs `soak` in a child process, under `wrapper` unless that is empty.
async fn run_soak(
    args: &ChaosArgs,
    description: &str,
    wrapper: &[String],
    extra_args: &[&str],
) -> anyhow::Result<Tally> {
    progress(args, &format!("running a cluster for {} s: {description}", args.seconds));
    let exe = std::env::current_exe()?.display().to_string();
    let mut argv = wrapper.iter().cloned().chain([exe]);
    let mut command = Command::new(argv.next().unwrap_or_default());
    command
        .args(argv)
        .args(["soak", "--json", "--quiet", "--for", &format!("{}s", args.seconds)])
        .args(extra_args);
    // A killed child cannot clean up, so its temporary files go into a directory that this process removes.
    let dir = temp_dir()?;
    let [stdout, stderr] = ["stdout", "stderr"].map(|name| dir.path().join(name));
    command.env("TMPDIR", dir.path()).stdout(private::create(&stdout)?).stderr(private::create(&stderr)?);
    let status = ProcessGroup::start(command)?.0.wait().await?;
    let mut tally = Tally { points: 1, hit: 1, ..Tally::default() };
    let report: Value = serde_json::from_slice(&std::fs::read(stdout)?).unwrap_or_default();
    tally.durable = report["durable"].as_u64().unwrap_or(0);
    if !status.success() {
        let error = std::fs::read_to_string(stderr)?;
        let (missing, refusals) = (&report["missing"], &report["refusals"]);
        tally.failures.push(format!("{description}: {status}: {} {missing} {refusals}", error.trim()));
    }
    Ok(tally)
}
