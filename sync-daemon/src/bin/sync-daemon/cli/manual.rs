//! The `completions` and `man` commands, which describe the command line to shells and to `man`.

use std::path::PathBuf;

use anyhow::Context;
use clap::{CommandFactory, Subcommand};
use clap_complete::Shell;
use clap_mangen::Man;

use super::{Args, SUCCESS};
use crate::output::{self, escape};

const PROGRAM: &str = "sync-daemon";

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Print a script that completes commands and flags in a shell
    #[command(after_help = "\
Examples:
  sync-daemon completions bash > /etc/bash_completion.d/sync-daemon
  sync-daemon completions zsh > /usr/local/share/zsh/site-functions/_sync-daemon
  sync-daemon completions fish > ~/.config/fish/completions/sync-daemon.fish")]
    Completions {
        /// The shell
        #[arg(ignore_case = true)]
        shell: Shell,
    },
    /// Print a manual page, or write all of them to a directory
    #[command(after_help = "\
Examples:
  sync-daemon man | man -l -
  sync-daemon man run | man -l -
  sync-daemon man --dir /usr/local/share/man/man1")]
    Man {
        /// The command to describe, such as `run` or `peers add` [default: the program]
        #[arg(value_name = "COMMAND")]
        words: Vec<String>,
        /// Write the pages of the program and of all its commands to this directory
        #[arg(long, value_name = "DIR", conflicts_with = "words")]
        dir: Option<PathBuf>,
    },
}

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Args::command(), PROGRAM, &mut script);
            // The script for bash spells the program's hyphen in two ways, and then completes no flags.
            let script = String::from_utf8(script)?.replace("sync__subcmd__daemon", "sync__daemon");
            output::data(script.trim_end())?;
        }
        Command::Man { words, dir: None } => {
            let program = program();
            let command = words.iter().try_fold(&program, |command, word| command.find_subcommand(word));
            let command =
                command.with_context(|| format!("there is no command `{}`", escape(&words.join(" "))))?;
            output::data(page(command)?.trim_end())?;
        }
        Command::Man { dir: Some(dir), .. } => {
            // The pages are for all users of the machine, so the umask decides who can read them.
            std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
            let program = program();
            let mut commands = vec![&program];
            while let Some(command) = commands.pop() {
                let file = dir.join(Man::new(command.clone()).get_filename());
                std::fs::write(&file, page(command)?)
                    .with_context(|| format!("cannot write {}", file.display()))?;
                commands.extend(command.get_subcommands().filter(|command| !command.is_hide_set()));
            }
        }
    }
    Ok(SUCCESS)
}

/// The whole command line, in which each command knows its full name.
fn program() -> clap::Command {
    let mut program = Args::command().disable_help_subcommand(true);
    program.build();
    program
}

fn page(command: &clap::Command) -> anyhow::Result<String> {
    let man = Man::new(command.clone().after_help(None::<&str>).version(None::<&str>));
    let mut roff = Vec::new();
    man.source(format!("{PROGRAM} {}", env!("CARGO_PKG_VERSION"))).render(&mut roff)?;
    let notes = command.get_after_help().map(|notes| notes_section(&notes.to_string()));
    Ok(String::from_utf8(roff)? + &environment_section(command) + &notes.unwrap_or_default())
}

/// Lists the environment variables of a command, each with the flag that it stands for.
fn environment_section(command: &clap::Command) -> String {
    let entry = |arg: &clap::Arg| {
        let (variable, flag) = (arg.get_env()?.to_str()?, arg.get_long()?.replace('-', r"\-"));
        Some(format!(".TP\n.B {variable}\nSets \\-\\-{flag}\n"))
    };
    let entries: String = command.get_arguments().filter_map(entry).collect();
    if entries.is_empty() { entries } else { format!(".SH ENVIRONMENT\n{entries}") }
}

/// Formats the text that follows a command's help. The library would join the lines of its examples.
fn notes_section(notes: &str) -> String {
    let line = |line: &str| {
        let text = line.replace('\\', r"\e").replace('-', r"\-").replace('\'', r"\(aq").replace('`', r"\(ga");
        match line.chars().next() {
            None => ".PP\n".to_owned(),
            Some(' ') => format!(".EX\n{text}\n.EE\n"),
            Some(_) => format!("\\&{text}\n"),
        }
    };
    format!(".SH NOTES\n{}", notes.lines().map(line).collect::<String>().replace(".EE\n.EX\n", ""))
}
