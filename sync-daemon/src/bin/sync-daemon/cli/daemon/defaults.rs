//! The defaults of `run` that depend on the platform: the data directory and the daemon's name.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::Context;
use etcetera::BaseStrategy;

/// The default for `--data-dir`.
pub(super) fn data_dir() -> anyhow::Result<PathBuf> {
    let base = match data_home_from(|name| std::env::var_os(name)) {
        Some(base) => base,
        None => etcetera::choose_base_strategy()
            .context("cannot determine the default data directory; set one with --data-dir")?
            .data_dir(),
    };
    Ok(base.join("sync-daemon"))
}

/// The base directory that `XDG_DATA_HOME` or `HOME` selects, on every platform.
///
/// Existing stores are found through these variables, so they take precedence over `etcetera`, which ignores
/// both on Windows and a relative `XDG_DATA_HOME` everywhere.
fn data_home_from(env: impl Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    let path = |name| env(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    path("XDG_DATA_HOME").or_else(|| Some(path("HOME")?.join(".local").join("share")))
}

/// The default for `--name`.
pub(super) fn name() -> String {
    let host = std::env::var("HOSTNAME").ok().or_else(|| {
        if cfg!(windows) {
            std::env::var("COMPUTERNAME").ok()
        } else {
            std::fs::read_to_string("/etc/hostname").ok()
        }
    });
    host.as_deref().map(str::trim).filter(|host| !host.is_empty()).unwrap_or("daemon").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_selects_the_same_directory_on_every_platform() {
        let data_home = |xdg: Option<&str>, home: Option<&str>| {
            data_home_from(|name| if name == "HOME" { home } else { xdg }.map(OsString::from))
        };
        assert_eq!(data_home(Some("/data"), Some("/home/a")), Some("/data".into()));
        assert_eq!(data_home(Some("relative"), None), Some("relative".into()));
        assert_eq!(data_home(Some(""), Some("/home/a")), Some("/home/a/.local/share".into()));
        assert_eq!(data_home(None, Some("/home/a")), Some("/home/a/.local/share".into()));
        assert_eq!(data_home(None, Some("")), None);
    }
}
