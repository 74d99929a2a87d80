//! The `sync-daemon` program: the daemon itself, client commands that talk to it, and test harnesses.
//!
//! [`cli`] parses the command line and implements the commands, [`harness`] runs clusters under faults, and
//! [`output`] does all printing.
// `println!` and `eprintln!` panic when a write fails and do not escape control characters.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod cli;
mod exit_code;
mod features;
mod harness;
mod input;
mod output;
mod signal;

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// An edit makes dozens of small allocations, and takes a fifth less CPU time with mimalloc than with glibc.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The usual stack size of the main thread on Linux and macOS. Windows provides only 1 MiB, and `get` parses
/// and prints deeply nested documents recursively.
const MAIN_STACK_BYTES: usize = 8 << 20;

fn main() -> ExitCode {
    if !cfg!(windows) {
        return run();
    }
    match std::thread::Builder::new().name("main".into()).stack_size(MAIN_STACK_BYTES).spawn(run) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(error) => {
            output::errln!("error: cannot start the main thread: {error}");
            ExitCode::from(exit_code::FAILED)
        }
    }
}

fn run() -> ExitCode {
    let args = match cli::parse() {
        Ok(args) => args,
        Err(usage) => return ExitCode::from(cli::print_usage(&usage)),
    };
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::errln!("error: cannot start the async runtime: {error}");
            return ExitCode::from(exit_code::FAILED);
        }
    };
    let code = runtime.block_on(cli::run(args));
    // A blocked read from the terminal must not keep the process alive.
    runtime.shutdown_timeout(std::time::Duration::from_millis(200));
    ExitCode::from(code)
}
