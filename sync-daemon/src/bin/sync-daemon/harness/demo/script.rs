//! The parser for demo scripts, such as `replay 50; cut n1 n2; replay 50; heal; expect converged 30s`.

use std::time::Duration;

use anyhow::{Context, Error, bail, ensure};

use crate::harness::cluster::Server;

/// The default script. After any script, the rest of the trace is typed and the result is checked.
pub(crate) const DEFAULT: &str = "quiet 20; replay 30; cut n1 n2; replay 20; heal; replay 10; kill n3; replay 20; \
     restart n3; replay 20; expect converged 60s";

/// The default script with `--fleet`.
pub(crate) const FLEET: &str = "quiet 20; replay 25; kill n2; replay 15; restart n2; replay 15; kill bus; replay 20; \
     restart bus; replay 25; expect converged 60s";

/// The default script with `--mesh`. The others must converge while their seed is dead.
pub(crate) const MESH: &str = "replay 50; expect converged 60s; kill n1; write n2 500; expect converged 60s; wait 2s; \
     restart n1; replay 50; expect converged 60s";

/// The end of `demo --help`.
pub(crate) const HELP: &str = r#"Examples:
  sync-daemon demo
  sync-daemon demo --fleet
  sync-daemon demo --mesh
  sync-daemon demo --line 64:600
  sync-daemon demo --topology mesh --nodes 8 --report demo.html
  sync-daemon demo --topology pair --script "cut n1 n2; write n1 100; heal; expect converged 5s"

Script commands (separated by semicolons; the daemons are named n1, n2, ...):
  write n1 100          Make 100 edits through a client of n1
  quiet 20              Make 20 edits one at a time, and measure their latency and traffic
  replay 50             Replay the next 50% of the trace while other clients edit a form
  cut n1 n2             Cut the link between two daemons
  heal [n1 n2]          Restore one link, or all links
  kill n3               Kill a daemon without a graceful shutdown
  restart n3            Restart a killed daemon with its stored documents
  kill bus              With --fleet: kill Redis; `kill database` kills PostgreSQL
  restart bus           With --fleet: restart Redis; `restart database` restarts PostgreSQL
  wait 500ms            Pause the script
  expect converged 5s   Fail unless all daemons converge within 5 seconds; with --mesh, all running ones

The exit code is 3 if the daemons do not converge or an edit is lost."#;

/// A command; nodes count from 0.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Write { node: usize, count: usize },
    Quiet { count: usize },
    Replay { percent: f64 },
    Cut { a: usize, b: usize },
    Heal { link: Option<(usize, usize)> },
    Kill { node: usize },
    Restart { node: usize },
    KillServer(Server),
    RestartServer(Server),
    Wait(Duration),
    Expect { within: Duration },
}

/// Parses a script for `nodes` nodes.
pub(crate) fn parse(script: &str, nodes: usize) -> anyhow::Result<Vec<Step>> {
    let commands = script.split(';').map(str::trim).filter(|command| !command.is_empty());
    commands
        .map(|command| step(command, nodes).with_context(|| format!("invalid script command {command:?}")))
        .collect()
}

fn step(command: &str, nodes: usize) -> anyhow::Result<Step> {
    let node = |word: &str| -> anyhow::Result<usize> {
        let number = word.trim_start_matches(['n', 'N']).parse::<usize>();
        let number = number.ok().filter(|number| (1..=nodes).contains(number));
        Ok(number.with_context(|| format!("{word:?} is not a node: expected n1 to n{nodes}"))? - 1)
    };
    let count = |word: &str| word.parse::<usize>().with_context(|| format!("{word:?} is not a number"));
    let duration = |word: &str| crdt_input::duration(word).map_err(Error::msg);
    let words: Vec<&str> = command.split_whitespace().collect();
    Ok(match words[..] {
        ["write", who, n] => Step::Write { node: node(who)?, count: count(n)? },
        ["quiet", n] => Step::Quiet { count: count(n)? },
        ["replay", percent] => {
            let percent: f64 = percent.trim_end_matches('%').parse().context("expected a percentage")?;
            ensure!((0.0..=100.0).contains(&percent), "the percentage must be between 0 and 100");
            Step::Replay { percent }
        }
        ["cut", a, b] => Step::Cut { a: node(a)?, b: node(b)? },
        ["heal"] => Step::Heal { link: None },
        ["heal", a, b] => Step::Heal { link: Some((node(a)?, node(b)?)) },
        ["kill", "bus"] => Step::KillServer(Server::Bus),
        ["kill", "database"] => Step::KillServer(Server::Database),
        ["restart", "bus"] => Step::RestartServer(Server::Bus),
        ["restart", "database"] => Step::RestartServer(Server::Database),
        ["kill", who] => Step::Kill { node: node(who)? },
        ["restart", who] => Step::Restart { node: node(who)? },
        ["wait", time] => Step::Wait(duration(time)?),
        ["expect", "converged", time] => Step::Expect { within: duration(time)? },
        _ => bail!("unknown command; see `sync-daemon demo --help`"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_read() {
        assert_eq!(parse(DEFAULT, 5).unwrap().len(), 11);
        let steps = parse("write n1 100; cut n1 n2; heal; wait 500ms; expect converged 2s", 3).unwrap();
        assert_eq!(steps[0], Step::Write { node: 0, count: 100 });
        assert_eq!(steps[3], Step::Wait(Duration::from_millis(500)));
        assert_eq!(steps[4], Step::Expect { within: Duration::from_secs(2) });
    }

    #[test]
    fn errors_point_at_the_word() {
        let error = |script| format!("{:#}", parse(script, 3).unwrap_err());
        assert!(error("cut n1 n9").contains("\"n9\" is not a node: expected n1 to n3"));
        assert!(error("wait 5").contains("\"5\" is not a duration"));
        assert!(error("dance").contains("unknown command"));
    }
}
