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
//! | `standard` | translates commands and views for the ready-made specifications |
//! | `probe` | finds out whether a map or register takes only integers |
//! | `live`, `server` | present a live system to the kit, and run its server |
//! | `proxy` | delays and cuts the link between a replica and that server |

mod calls;
mod connection;
mod description;
mod json;
mod live;
mod model;
mod probe;
mod process;
mod proxy;
mod server;
mod standard;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use crdt::testkit::Cli;

use connection::Target;
use description::Description;

const ACTIONS: [&str; 4] = ["fuzz", "exhaust", "replay", "draw"];

/// Runs `crdt-fuzz external` with the arguments after that word. A program can do so only once.
///
/// On Linux, it kills all child processes of the program when it is done. If the other process crashes, hangs or breaks the protocol, this one prints the reason and exits with status 2.
pub fn run(args: &[String]) -> ExitCode {
    let Arguments { action, options, own_options, live, target } =
        parse(args).unwrap_or_else(|error| process::abort(&format!("{error}; see crdt-fuzz --help")));
    let command = shell_words::join(&target.command);
    process::supervise();
    let target = calls::connect_to(target);
    let description = Description::parse(&calls::describe(live.is_some()), live.is_some())
        .unwrap_or_else(|error| process::abort(&format!("`{command}` cannot be tested: {error}")));
    description.semantics().into_iter().for_each(standard::select);
    let mode = live.is_some().then_some("live");
    let subject = match live {
        Some(options) => live::subject(target, &description, options),
        None => model::subject(target, description),
    };

    let replay = |file: &Path| {
        let program = std::env::args().next().unwrap_or_else(|| "crdt-fuzz".to_owned());
        let file = file.to_string_lossy();
        let words = [&program, "external"].into_iter().chain(mode).chain(["replay", &file]);
        format!("{} -- {command}", shell_words::join(words.chain(own_options.iter().map(String::as_str))))
    };
    let args = Vec::from_iter([action, subject.name()].map(str::to_owned).into_iter().chain(options));
    let status = Cli::new(&[subject]).replay_command(&replay).run(&args);
    process::end_all();
    status
}

struct Arguments {
    action: &'static str,
    /// The arguments for the kit's command line.
    options: Vec<String>,
    /// The options that were handled here, which a replay needs too.
    own_options: Vec<String>,
    live: Option<live::Options>,
    target: Target,
}

fn parse(args: &[String]) -> Result<Arguments, String> {
    let split = args.iter().position(|arg| arg == "--").filter(|at| at + 1 < args.len());
    let split = split
        .ok_or("external needs a command after --, as in: external -- python3 crdt_fuzz.py cart.py Cart")?;
    let mut target = Target { command: args[split + 1..].to_vec(), timeout: None };
    let (mut action, mut options, mut own_options) = (None, Vec::new(), Vec::new());
    let (mut is_live, mut live, mut live_option) = (false, live::Options::default(), None);
    let mut args = args[..split].iter();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--timeout" | "--server" | "--patience" | "--latency" | "--shrink-for" => {
                let value = args.next().ok_or_else(|| format!("{arg} needs a value"))?;
                match arg.as_str() {
                    "--timeout" => target.timeout = Some(seconds(arg, value)?),
                    "--server" => live.server = Some(value.clone()),
                    "--patience" => live.patience = seconds(arg, value)?,
                    "--latency" => live.latency = seconds(arg, value)?,
                    _ => live.shrink_time = seconds(arg, value)?,
                }
                live_option = live_option.or((arg != "--timeout").then_some(arg));
                own_options.extend([arg.clone(), value.clone()]);
            }
            "--json" | "--quiet" | "--allow-unreached" | "--fresh" | "--internals" => {
                options.push(arg.clone())
            }
            _ if arg.starts_with("--") => options.extend([arg].into_iter().chain(args.next()).cloned()),
            _ if action.is_some() => options.push(arg.clone()),
            "live" => is_live = true,
            _ => {
                let unknown = || format!("unknown action {arg}: use fuzz, exhaust, replay, draw or live");
                action = Some(ACTIONS.into_iter().find(|action| action == arg).ok_or_else(unknown)?);
            }
        }
    }
    if let Some(option) = live_option.filter(|_| !is_live) {
        return Err(format!("{option} is an option of `external live`"));
    }
    live.check()?;
    if is_live && action == Some("exhaust") {
        return Err("a live system cannot be searched exhaustively, because it cannot be rewound".to_owned());
    }
    Ok(Arguments {
        action: action.unwrap_or("fuzz"),
        options,
        own_options,
        live: is_live.then_some(live),
        target,
    })
}

fn seconds(option: &str, text: &str) -> Result<Duration, String> {
    let units = [("ms", 0.001), ("s", 1.0), ("m", 60.0), ("h", 3_600.0), ("", 1.0)];
    let seconds =
        units.iter().find_map(|(unit, size)| Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * size));
    seconds.filter(|seconds| (0.001..=86_400.0).contains(seconds)).map(Duration::from_secs_f64).ok_or_else(
        || format!("{option} must be a number of seconds up to a day, such as 30s or 5m, not {text:?}"),
    )
}
