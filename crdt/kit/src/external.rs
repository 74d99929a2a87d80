//! `crdt-fuzz external`: tests a type in another process. `docs/external-protocol.md` describes the protocol.
//!
//! | module | job |
//! |---|---|
//! | `process` | starts the processes, carries their bytes, and makes sure that they end |
//! | `connection` | exchanges requests and replies, and explains what went wrong |
//! | `calls` | caches the results of calls, and makes the calls of many schedules at once |
//! | `json` | the values that are passed around |
//! | `description` | checks what a process says about its type |
//! | `model` | presents the type to the kit |

mod calls;
mod connection;
mod description;
mod json;
mod model;
mod process;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use crdt::testkit::Cli;

use connection::Target;
use description::Description;

const ACTIONS: [&str; 4] = ["fuzz", "exhaust", "replay", "draw"];

/// Runs `crdt-fuzz external` with the arguments after that word. A program can do so only once.
///
/// If the other process crashes, hangs or breaks the protocol, this one prints the reason and exits with status 2.
pub fn run(args: &[String]) -> ExitCode {
    let (action, options, target) = parse(args).unwrap_or_else(|error| {
        process::abort(&format!("{error}; see crdt-fuzz --help"));
    });
    let command = shell_words::join(&target.command);
    process::end_on_signal();
    calls::connect_to(target);
    let description = Description::parse(&calls::describe())
        .unwrap_or_else(|error| process::abort(&format!("`{command}` cannot be tested: {error}")));
    let subject = model::subject(description);

    let replay = |file: &Path| {
        let program = std::env::args().next().unwrap_or_else(|| "crdt-fuzz".to_owned());
        let words = [&program, "external", "replay", &file.to_string_lossy()].map(str::to_owned);
        format!("{} -- {command}", shell_words::join(words))
    };
    let args = Vec::from_iter([action, subject.name()].map(str::to_owned).into_iter().chain(options));
    let status = Cli::new(&[subject]).replay_command(&replay).run(&args);
    process::end_all();
    status
}

/// Returns the action, its arguments, and the program to test.
fn parse(args: &[String]) -> Result<(&'static str, Vec<String>, Target), String> {
    let split = args.iter().position(|arg| arg == "--").filter(|at| at + 1 < args.len());
    let split = split
        .ok_or("external needs a command after --, as in: external -- python3 crdt_fuzz.py cart.py Cart")?;
    let mut target = Target { command: args[split + 1..].to_vec(), timeout: None };
    let (mut action, mut options) = (None, Vec::new());
    let mut args = args[..split].iter();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--timeout" => target.timeout = Some(seconds(args.next().map_or("", String::as_str))?),
            "--json" | "--quiet" | "--allow-unreached" => options.push(arg.clone()),
            _ if arg.starts_with("--") => options.extend([arg].into_iter().chain(args.next()).cloned()),
            _ if action.is_some() => options.push(arg.clone()),
            _ => {
                let unknown = || format!("unknown action {arg}: use fuzz, exhaust, replay or draw");
                action = Some(ACTIONS.into_iter().find(|action| action == arg).ok_or_else(unknown)?);
            }
        }
    }
    Ok((action.unwrap_or("fuzz"), options, target))
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds =
        text.trim_end_matches('s').parse().ok().filter(|seconds| (0.001..=86_400.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or_else(|| {
        format!("--timeout must be a number of seconds up to a day, such as 30s, not {text:?}")
    })
}
