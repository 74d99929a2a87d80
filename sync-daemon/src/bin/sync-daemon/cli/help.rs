//! Arranges the help: commands are grouped by task, and `run -h` fits on one screen.

use clap::Command;

/// Commands that are not named here come last.
const GROUPS: [(&str, &[&str]); 5] = [
    ("running a daemon", &["run", "status", "reload", "peers"]),
    (
        "documents",
        &[
            "docs",
            "get",
            "watch",
            "put",
            "add",
            "rm",
            "edit",
            "attachments",
            "versions",
            "authors",
            "delete",
            "reuse",
            "dropped",
        ],
    ),
    ("devices and access", &["pair", "join", "share", "unpair", "access-token", "public-key", "revoke"]),
    ("backups and storage", &["backup", "restore", "import", "export", "verify", "compact", "new-identity"]),
    ("trying and testing", &["demo", "soak", "chaos"]),
];

/// The flags that `run -h` shows, with one line for each.
const COMMON_FLAGS: [(&str, &str); 10] = [
    ("name", "Display name of this daemon"),
    ("config", "Read settings from a TOML file"),
    ("listen", "Where clients connect"),
    ("data-dir", "Where documents are stored"),
    ("peer", "Sync with the daemon at this URL"),
    ("discover", "Find paired devices on the local network"),
    ("origin", "Allow browsers to connect from this origin"),
    ("keys", "Require access tokens signed with these keys"),
    ("tls-cert", "Require TLS, with this certificate"),
    ("tls-key", "The private key of the certificate"),
];

pub(super) fn arrange(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{}{header}Options:{header:#}\n{{options}}{{after-help}}",
        grouped_commands(&program)
    );
    let program = program.help_template(template);
    // With clap's own short help, `--help` would change to a layout that is twice as long.
    if std::env::args_os().any(|arg| arg == "-h") { program.mut_subcommand("run", shorten) } else { program }
}

fn grouped_commands(program: &Command) -> String {
    let header = program.get_styles().get_header();
    let literal = program.get_styles().get_literal();
    let visible = Vec::from_iter(program.get_subcommands().filter(|command| !command.is_hide_set()));
    let mut others = Vec::from_iter(visible.iter().map(|command| command.get_name()));
    let width = others.iter().map(|name| name.len()).max().unwrap_or_default();
    others.retain(|name| GROUPS.iter().all(|(_, names)| !names.contains(name)));

    let mut text = String::new();
    for (task, names) in GROUPS.into_iter().chain([("scripts and shells", &others[..])]) {
        text += &format!("{header}Commands for {task}:{header:#}\n");
        for name in names {
            // A build may lack some commands.
            let Some(command) = visible.iter().find(|command| command.get_name() == *name) else { continue };
            let about = command.get_about().cloned().unwrap_or_default();
            text += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
        text.push('\n');
    }
    text
}

fn shorten(run: Command) -> Command {
    let run = run.after_help("`sync-daemon run --help` has all flags, and examples.");
    run.mut_args(|arg| match COMMON_FLAGS.iter().find(|(flag, _)| arg.get_long() == Some(flag)) {
        Some((_, help)) => arg.help(*help).help_heading(None::<&str>),
        None => arg.hide(true),
    })
}
