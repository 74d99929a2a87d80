//! The `short-write` and `disk-full` attacks, which make a write fail partway through.

use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use super::target::{RunOutcome, Target, Wrapper};
use super::{ChaosArgs, Tally, progress, temp_dir};

/// File size limits, in blocks of the shell: a store begins with files of 1 MiB, which grow with edits of
/// this size.
const BLOCKS: std::ops::Range<u64> = 2_100..9_000;
/// Disk sizes: a store begins with three files.
const DISK_KIB: std::ops::Range<usize> = 3_000..12_000;
const PADDING: usize = 64 << 10;
/// More edits than fit.
const UNTIL_FULL: u64 = 1_000;

/// Limits the size of the daemon's files: the write that crosses the limit is done in part, and the next one
/// fails.
pub(super) async fn short_writes(args: &ChaosArgs) -> anyhow::Result<Tally> {
    let mut tally = Tally::default();
    for blocks in BLOCKS.step_by(140 * args.every.max(1)) {
        // Ignore the signal, so that the write returns an error.
        let script = format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$@\"");
        let argv = ["sh", "-c", &script, "sh"].map(Into::into).to_vec();
        let dir = temp_dir()?;
        let mut target = Target::new(dir.path())?.with_padding(PADDING);
        let outcome = target.run_and_verify(&Wrapper { argv, strace_log: None }, UNTIL_FULL).await;
        tally.add(&format!("files of at most {blocks} blocks"), outcome);
    }
    Ok(tally)
}

/// Puts the daemon's directory on a file system that fills up, and later makes room again.
pub(super) async fn disk_full(args: &ChaosArgs) -> anyhow::Result<Tally> {
    let mut tally = Tally::default();
    for kib in DISK_KIB.step_by(512 * args.every.max(1)) {
        let dir = temp_dir()?;
        let Some(disk) = Disk::mount(dir.path(), kib).await else {
            return Ok(Tally::skipped("no permission to mount a file system"));
        };
        progress(args, &format!("filling a disk of {kib} KiB"));
        tally.add(&format!("a disk of {kib} KiB"), fill(&disk).await);
    }
    Ok(tally)
}

/// Writes until the disk is full, makes it larger, and checks that the daemon recovers and what is there.
async fn fill(disk: &Disk<'_>) -> anyhow::Result<RunOutcome> {
    let mut target = Target::new(disk.0)?.with_padding(PADDING);
    let outcome = target.run_until_recovered(UNTIL_FULL, mount(disk.0, "remount,size=256m")).await?;
    anyhow::ensure!(mount(disk.0, "remount,size=256m").await, "cannot make the disk larger");
    target.verify().await?;
    Ok(outcome)
}

/// A file system in memory, unmounted when dropped.
struct Disk<'a>(&'a Path);

impl<'a> Disk<'a> {
    async fn mount(dir: &'a Path, kib: usize) -> Option<Disk<'a>> {
        mount(dir, &format!("size={kib}k")).await.then_some(Disk(dir))
    }
}

impl Drop for Disk<'_> {
    fn drop(&mut self) {
        let unmounted = std::process::Command::new("umount").arg("-l").arg(self.0).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            crate::output::errln!("cannot unmount {}", self.0.display());
        }
    }
}

async fn mount(dir: &Path, options: &str) -> bool {
    let mut command = Command::new("mount");
    command.args(["-t", "tmpfs", "-o", options, "tmpfs"]).arg(dir).stderr(Stdio::null());
    command.status().await.is_ok_and(|status| status.success())
}
