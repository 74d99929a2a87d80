//! `crdt-fuzz`: the convergence kit on this project's own types, on the gallery of wrong ones, and on types in other
//! languages.

use std::io::Write as _;
use std::process::ExitCode;

use crdt::testkit::Cli;

const MORE_HELP: &str = "\
\x20      crdt-fuzz external [ACTION] [OPTIONS] -- COMMAND...
                                             Test a type in another process, in any language. ACTION is
                                             fuzz (the default), exhaust, replay FILE or draw [FILE].
                                             --timeout 30s sets the time for a reply [default: 10s].
                                             --with 'COMMAND' runs every other replica in an older build.
                                             --against 'COMMAND' reports only failures that another build lacks.
                                             --shrink-for 1m limits shrinking, and 0 turns it off [default: 2m].
                                             --exit-with-stdin ends the run when standard input closes.
                                             A crash or a hang is shrunk too, and the exit status is 2
       crdt-fuzz external live [ACTION] [OPTIONS] -- COMMAND...
                                             Test running replicas, such as clients and their server.
                                             --server 'COMMAND' starts and kills a server with $PORT and $DATA_DIR.
                                             --patience 5s sets how long replicas may stay wrong [default: 10s].
                                             --latency 50ms delays the messages from and to the server.
                                             The default is 30 schedules
       crdt-fuzz adapter python|javascript   Print the file that connects a class to `external`
       crdt-fuzz adapter apps                Print the base classes for apps on Yjs, Automerge, Loro and Doc
";

fn main() -> ExitCode {
    let args = Vec::from_iter(std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()));
    let wants_help = args.iter().take_while(|arg| *arg != "--").any(|arg| arg == "--help" || arg == "-h");
    match args.split_first().filter(|_| !wants_help) {
        Some((command, args)) if command == "external" => crdt_kit::external::run(args),
        Some((command, args)) if command == "adapter" => print_adapter(&args.join(" ")),
        Some((command, _)) if command == "--version" => {
            print(concat!("crdt-fuzz ", env!("CARGO_PKG_VERSION"), "\n"))
        }
        _ => Cli::new(&crdt_kit::subjects()).more_help(MORE_HELP).run(&args),
    }
}

fn print_adapter(language: &str) -> ExitCode {
    match language.to_lowercase().as_str() {
        "python" | "py" => print(include_str!("../../adapters/python/crdt_fuzz.py")),
        "javascript" | "js" | "node" => print(include_str!("../../adapters/javascript/crdt-fuzz.mjs")),
        "apps" => print(include_str!("../../adapters/apps/crdt-fuzz-apps.mjs")),
        _ => fail(
            "adapter needs a language: python or javascript. `adapter apps` prints the base classes for apps",
        ),
    }
}

fn print(text: &str) -> ExitCode {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            fail(&format!("cannot print: {error}"))
        }
        _ => ExitCode::SUCCESS,
    }
}

fn fail(error: &str) -> ExitCode {
    let _ = writeln!(std::io::stderr(), "crdt-fuzz: {error}");
    ExitCode::from(2)
}
