//! Attacks on whole clusters: `soak` with its own faults, on a lossy network, and with wrong clocks.

use std::fs::File;
use std::process::Stdio;

use serde_json::Value;
use tokio::process::Command;

use super::{ChaosArgs, Group, Tally, has, progress, temporary};

/// Drops 5% of the packets on the loopback interface of a separate network namespace.
const LOSSY: &str = "ip link set lo up && { \
    { nft add table inet f && nft add chain inet f in '{ type filter hook input priority 0; }' && \
      nft add rule inet f in meta l4proto tcp numgen random mod 100 '<' 5 drop; } 2>/dev/null || \
    iptables -A INPUT -p tcp -m statistic --mode random --probability 0.05 -j DROP; }";

pub(super) async fn cluster(args: &ChaosArgs) -> anyhow::Result<Tally> {
    soak(args, "kills, pauses, links", &[], &[]).await
}

pub(super) async fn packet_loss(args: &ChaosArgs) -> anyhow::Result<Tally> {
    let own = |script: &str| {
        ["unshare", "-rn", "sh", "-c", script, "sh"].into_iter().map(str::to_owned).collect::<Vec<_>>()
    };
    let tried = own(LOSSY);
    let mut command = Command::new("unshare");
    command.args(tried.iter().skip(1)).stdout(Stdio::null()).stderr(Stdio::null());
    if !command.status().await.is_ok_and(|status| status.success()) {
        return Ok(Tally::skipped(
            "cannot create a network namespace with a packet filter (needs unshare, ip, and nft or iptables)",
        ));
    }
    soak(args, "5% of the packets dropped", &own(&format!("{LOSSY} && exec \"$@\"")), &["--faults", "0"])
        .await
}

pub(super) async fn clocks(args: &ChaosArgs) -> anyhow::Result<Tally> {
    if !has("faketime", "--version").await {
        return Ok(Tally::skipped("faketime is not installed"));
    }
    soak(args, "clocks years apart", &[], &["--clocks"]).await
}

/// Runs `soak` in a process of its own.
async fn soak(args: &ChaosArgs, what: &str, before: &[String], more: &[&str]) -> anyhow::Result<Tally> {
    progress(args, &format!("a cluster for {} s: {what}", args.seconds));
    let exe = std::env::current_exe()?.display().to_string();
    let mut words = before.iter().cloned().chain([exe]);
    let mut command = Command::new(words.next().unwrap_or_default());
    command
        .args(words)
        .args(["soak", "--json", "--quiet", "--for", &format!("{}s", args.seconds)])
        .args(more);
    // If interrupted, it cannot remove its own data.
    let dir = temporary()?;
    let [said, errors] = ["said", "errors"].map(|name| dir.path().join(name));
    command.env("TMPDIR", dir.path()).stdout(File::create(&said)?).stderr(File::create(&errors)?);
    let status = Group::start(command)?.0.wait().await?;
    let mut tally = Tally { points: 1, hit: 1, ..Tally::default() };
    let said: Value = serde_json::from_slice(&std::fs::read(said)?).unwrap_or_default();
    tally.durable = said["durable"].as_u64().unwrap_or(0);
    if !status.success() {
        let error = std::fs::read_to_string(errors)?;
        let missing = said["missing"].to_string();
        tally.failures.push(format!("{what}: {status}: {} {missing}", error.trim()));
    }
    Ok(tally)
}
