//! Injects a fault at the nth disk operation, for every n, with `strace`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

use super::target::{Lived, Subject, Wrapper};
use super::{ChaosArgs, Tally, has, progress, temporary};

/// All system calls with which a store changes the disk. Sockets and logs use others.
const CALLS: [&str; 5] = ["pwrite64", "fdatasync", "fsync", "ftruncate", "rename"];
/// The total payload of a run: enough that the log is moved into the tables several times. `strace` counts the calls of each
/// thread separately, and the thread that opens a store makes more calls than one such move.
const PADDING: usize = 9 << 19;

/// Injects the fault at every call of each kind: while a store is created, then at each file of a used one.
pub(super) async fn sweep(args: &ChaosArgs, fault: &str) -> anyhow::Result<Tally> {
    if !has("strace", "-V").await {
        return Ok(Tally::skipped("strace is not installed"));
    }
    let [first, second] = [temporary()?, temporary()?];
    let padding = PADDING / args.edits.max(1) as usize;
    let new = Subject::new(first.path())?.padded(padding);
    let mut used = Subject::new(second.path())?.padded(padding);
    used.suffer(&Wrapper::default(), args.edits).await?;
    let mut places = vec![Place { store: &new, file: None }];
    for entry in std::fs::read_dir(used.data())? {
        places.push(Place { store: &used, file: Some(entry?.file_name()) });
    }
    let mut tally = Tally::default();
    for place in places {
        let counts = match place.count(args).await {
            Err(error) if tally.points == 0 => {
                return Ok(Tally::skipped(format!("strace does not work here: {error:#}")));
            }
            counts => counts?,
        };
        for (call, most) in counts {
            progress(args, &format!("{fault} at {call} 1 to {most} of {place}"));
            for n in (1..=most).step_by(args.every.max(1)) {
                let inject = format!("inject={call}:{fault}:when={n}");
                let (lived, _) = place.live(args, &["-e", &inject]).await?;
                tally.add(&format!("{fault} at {call} {n} of {place}"), lived);
            }
        }
    }
    Ok(if tally.points > 0 {
        tally
    } else {
        Tally::skipped("strace sees no calls; it may lack permission to trace")
    })
}

/// Where calls are counted and fail.
struct Place<'a> {
    /// The initial content of the daemon's directory.
    store: &'a Subject,
    /// The only file to watch; `None` for all.
    file: Option<OsString>,
}

impl Place<'_> {
    /// Runs a daemon under `strace`, which logs the calls; returns the result and how often each call happened.
    async fn live(
        &self,
        args: &ChaosArgs,
        options: &[&str],
    ) -> anyhow::Result<(anyhow::Result<Lived>, Counts)> {
        let dir = temporary()?;
        let (mut subject, noted) = (self.store.copy(dir.path())?, dir.path().join("calls"));
        let trace = format!("trace={}", CALLS.join(","));
        let mut words: Vec<OsString> = ["strace", "-f", "-q", "-e", &trace, "-o"].map(Into::into).to_vec();
        words.push(noted.clone().into());
        words.extend(options.iter().map(Into::into));
        if let Some(file) = &self.file {
            words.extend(["-P".into(), subject.data().join(file).into()]);
        }
        let lived = subject.live(&Wrapper { words, calls: Some(noted.clone()) }, args.edits).await;
        Ok((lived, busiest(&noted)?))
    }

    /// Counts how often each call happens without a fault.
    async fn count(&self, args: &ChaosArgs) -> anyhow::Result<Counts> {
        let (lived, counts) = self.live(args, &[]).await?;
        lived.map(|_| counts)
    }
}

impl std::fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.file {
            Some(file) => write!(f, "{}", file.display()),
            None => f.write_str("a new store"),
        }
    }
}

/// `strace` counts per thread, so return the count of the busiest one.
type Counts = BTreeMap<String, usize>;

fn busiest(log: &Path) -> std::io::Result<Counts> {
    let mut counts: BTreeMap<(String, String), usize> = BTreeMap::new();
    for line in std::fs::read_to_string(log)?.lines() {
        // A line looks like `1234  fdatasync(9) = 0`.
        let Some((thread, rest)) = line.split_once(char::is_whitespace) else { continue };
        let Some((call, _)) = rest.trim_start().split_once('(') else { continue };
        if CALLS.contains(&call) {
            *counts.entry((call.to_owned(), thread.to_owned())).or_default() += 1;
        }
    }
    let mut busiest = BTreeMap::new();
    for ((call, _), n) in counts {
        let most = busiest.entry(call).or_insert(0);
        *most = n.max(*most);
    }
    Ok(busiest)
}
