//! Runs the user's text editor on a temporary file.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use sync_daemon_store::platform::private;
use tempfile::TempPath;
use tokio::process::Command;

const DEFAULT_EDITOR: &str = if cfg!(windows) { "notepad" } else { "vi" };

/// The file that the user has edited. It is removed when dropped.
pub(super) struct Draft(TempPath);

impl Draft {
    /// Opens `text` in the editor, waits for the editor to exit, and returns the file and the edited text.
    pub(super) async fn edit(text: &str) -> anyhow::Result<(Draft, String)> {
        let file = tempfile::Builder::new().prefix("sync-daemon-").suffix(".txt").tempfile();
        // Close the file: on Windows, editors may be unable to save one that another process has open.
        let path = file.context("cannot create a temporary file")?.into_temp_path();
        private::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        let editor = std::env::var("VISUAL").or_else(|_| std::env::var("EDITOR"));
        let editor = editor.as_deref().unwrap_or(DEFAULT_EDITOR);
        let status = command(editor, &path).status().await;
        let status = status.with_context(|| format!("cannot run the editor {editor}"))?;
        ensure!(status.success(), "the editor failed ({status}); nothing was written");
        let saved = std::fs::read(&path).and_then(|bytes| Ok(crdt_input::decode(&bytes)?.into_owned()));
        let mut edited = saved.with_context(|| format!("cannot read {}", path.display()))?;
        // Windows editors may convert line endings, which would count as a change to every line.
        if cfg!(windows) && !text.contains("\r\n") {
            edited = edited.replace("\r\n", "\n");
        }
        // Many editors add a final newline when they save.
        if edited.ends_with('\n') && !text.ends_with('\n') {
            edited.pop();
        }
        Ok((Draft(path), edited))
    }

    /// Keeps the file, so that the user can recover an edit that could not be saved, and returns its path.
    pub(super) fn keep(self) -> anyhow::Result<PathBuf> {
        Ok(self.0.keep()?)
    }
}

/// Runs the editor through the shell, because the variable may contain arguments, as in `code --wait`.
#[cfg(not(windows))]
fn command(editor: &str, file: &Path) -> Command {
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("{editor} \"$1\"")).arg("sh").arg(file);
    command
}

/// Runs the editor through the shell, because the variable may contain arguments, as in `code --wait`.
#[cfg(windows)]
fn command(editor: &str, file: &Path) -> Command {
    let mut command = Command::new("cmd");
    // cmd.exe has its own quoting rules. With /S it strips the outer quotes and runs the rest as it is.
    command.raw_arg(format!(r#"/D /S /C "{editor} "%SYNC_EDIT_FILE%"""#)).env("SYNC_EDIT_FILE", file);
    command
}
