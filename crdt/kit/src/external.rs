//! `crdt-fuzz external`: tests a type in another process. `docs/fuzzing/protocol.md` describes the protocol.
//!
//! | module | job |
//! |---|---|
//! | `process` | starts the processes, carries their bytes, and makes sure that they end |
//! | `connection` | exchanges requests and replies, and explains what went wrong |
//! | `crash` | remembers why a process has ended or hung |
//! | `description`, `program` | check and keep what a process says about its type |
//! | `running` | queues the calls of a program that keeps its replicas alive |
//! | `pure` | caches the calls of a program without state, and makes those of many schedules at once |
//! | `json`, `value` | the values that are passed around |
//! | `replica`, `model` | present the type to the kit |
//! | `standard` | translates commands and views for the ready-made specifications |
//! | `probe` | finds out whether a map or register takes only integers |
//! | `live`, `server` | present a live system to the kit, and run its server |
//! | `proxy` | delays and cuts the link between a replica and that server |

mod connection;
mod crash;
mod description;
mod json;
mod live;
mod model;
mod probe;
mod process;
mod program;
mod proxy;
mod pure;
mod replica;
mod running;
mod server;
mod standard;
mod value;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use crdt::testkit::Cli;

use connection::Target;
use program::{Program, SecondBuild};

const ACTIONS: [&str; 4] = ["fuzz", "exhaust", "replay", "draw"];
const SHRINK_TIME: Duration = Duration::from_secs(120);

/// Runs `crdt-fuzz external` with the arguments after that word. A program can do so only once.
///
/// On Linux, it kills all child processes of the program when it is done. If the other process breaks the protocol, this
/// one prints the reason and exits with status 2. It does the same for a crash or a hang, once that is shrunk and saved.
pub fn run(args: &[String]) -> ExitCode {
    let Arguments { action, options, own_options, live, builds, second, shrink_time, exits_with_stdin } =
        parse(args).unwrap_or_else(|error| process::abort(&format!("{error}; see crdt-fuzz --help")));
    let command = shell_words::join(&builds[0].command);
    process::supervise();
    if exits_with_stdin {
        process::exit_with_stdin();
    }
    let tested = Program::select(builds, second, live.is_some());
    let mode = live.is_some().then_some("live");
    let subject = match live {
        Some(options) => live::subject(&tested.builds()[0], tested.description(), options, shrink_time),
        None => model::subject(tested.description(), shrink_time),
    };

    let replay = |file: &Path| {
        let program = std::env::args().next().unwrap_or_else(|| "crdt-fuzz".to_owned());
        let file = file.to_string_lossy();
        let words = [&program, "external"].into_iter().chain(mode).chain(["replay", &file]);
        format!("{} -- {command}", shell_words::join(words.chain(own_options.iter().map(String::as_str))))
    };
    let sets_aside = second == Some(SecondBuild::Control) || options.iter().any(|option| option == "--known");
    let args = Vec::from_iter([action, subject.name()].map(str::to_owned).into_iter().chain(options));
    let status = Cli::new(&[subject]).replay_command(&replay).run(&args);
    // A run can pass after a crash, if that is known or in the other build.
    if let Some(details) = crash::take_last().filter(|_| !sets_aside || status != ExitCode::SUCCESS) {
        process::abort(&details);
    }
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
    builds: Vec<Target>,
    second: Option<SecondBuild>,
    shrink_time: Duration,
    exits_with_stdin: bool,
}

fn parse(args: &[String]) -> Result<Arguments, String> {
    let split = args.iter().position(|arg| arg == "--").filter(|at| at + 1 < args.len());
    let split = split
        .ok_or("external needs a command after --, as in: external -- python3 crdt_fuzz.py cart.py Cart")?;
    let mut commands = vec![args[split + 1..].to_vec()];
    let mut second = None;
    let mut timeout = None;
    let mut exits_with_stdin = false;
    let mut shrink_time = SHRINK_TIME;
    let (mut action, mut options, mut own_options) = (None, Vec::new(), Vec::new());
    let (mut is_live, mut live, mut live_option) = (false, live::Options::default(), None);
    let mut args = args[..split].iter();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--timeout" | "--with" | "--against" | "--server" | "--patience" | "--latency"
            | "--shrink-for" => {
                let value = args.next().ok_or_else(|| format!("{arg} needs a value"))?;
                match arg.as_str() {
                    "--timeout" => timeout = Some(seconds(arg, value)?),
                    "--with" | "--against" => {
                        commands.push(second_build(arg, value)?);
                        second =
                            Some(if arg == "--with" { SecondBuild::Mixed } else { SecondBuild::Control });
                    }
                    "--server" => live.server = Some(value.clone()),
                    "--patience" => live.patience = seconds(arg, value)?,
                    "--latency" => live.latency = seconds(arg, value)?,
                    _ if value == "0" => shrink_time = Duration::ZERO,
                    _ => shrink_time = seconds(arg, value)?,
                }
                if ["--server", "--patience", "--latency"].contains(&arg.as_str()) {
                    live_option.get_or_insert(arg);
                }
                own_options.extend([arg.clone(), value.clone()]);
            }
            "--exit-with-stdin" => exits_with_stdin = true,
            "--json" | "--quiet" | "--allow-unreached" | "--fresh" | "--internals" | "--keep-going" => {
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
    if commands.len() > if is_live { 1 } else { 2 } {
        return Err("--with can be given only once, and not for a live system. The same holds for --against, in its place".to_owned());
    }
    if second == Some(SecondBuild::Control) && action == Some("exhaust") {
        return Err("--against works only with random schedules".to_owned());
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
        builds: commands.into_iter().map(|command| Target { command, timeout }).collect(),
        second,
        shrink_time,
        exits_with_stdin,
    })
}

fn second_build(option: &str, text: &str) -> Result<Vec<String>, String> {
    let words = shell_words::split(text).map_err(|error| format!("{option} is not a command: {error}"))?;
    if words.is_empty() {
        return Err(format!("{option} needs a command"));
    }
    Ok(words)
}

fn seconds(option: &str, text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_millis(1)..=Duration::from_hours(24);
    crdt_input::seconds_or_duration(text).ok().filter(|time| allowed.contains(time)).ok_or_else(|| {
        format!("{option} must be a number of seconds up to a day, such as 30s or 5m, not {text:?}")
    })
}
