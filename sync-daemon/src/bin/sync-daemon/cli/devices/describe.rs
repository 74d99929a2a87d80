//! Describes devices, and what is shared with them, for people.

use sync_daemon::DeviceStatus;

use crate::cli::backup::progress::date;
use crate::output::{self, errln, outln};

/// The part of `status` about paired devices.
pub(in crate::cli) fn show(devices: &[DeviceStatus]) -> anyhow::Result<()> {
    if !devices.is_empty() {
        output::table(
            &["device", "id", "may", "paired by", "address", "behind", "state"],
            devices.iter().map(row),
        )?;
    }
    devices.iter().try_for_each(show_open_steps)
}

fn row(device: &DeviceStatus) -> Vec<String> {
    let mut state = match &device.error {
        _ if device.connected => "connected".to_owned(),
        Some(error) => format!("down: {error}"),
        None => "connecting".to_owned(),
    };
    if let Some(seen) = device.last_seen_ms {
        state += &format!("; last seen {}", date(seen));
    }
    let mut access = describe_grant(&device.read, &device.write);
    if !device.mirrored.is_empty() {
        access += &format!("; this daemon only reads {}", device.mirrored.join(", "));
    }
    vec![
        device.name.clone(),
        device.short_id().to_owned(),
        access,
        device.paired_by.as_deref().unwrap_or("-").to_owned(),
        device.addresses.first().cloned().unwrap_or_default(),
        // What the device lacked before this daemon started is known only once it answers.
        if device.replica.is_some() { format!("{} events", device.behind) } else { "unknown".to_owned() },
        state,
    ]
}

/// Says what users still have to do about a pairing.
pub(super) fn show_open_steps(device: &DeviceStatus) -> anyhow::Result<()> {
    let name = &device.name;
    if !device.offered.is_empty() {
        let patterns = device.offered.join(", ");
        outln!(
            "{name} offers {patterns}; to accept, run `sync-daemon share {} --write PATTERN`",
            device.short_id()
        )?;
    }
    if !device.unaccepted.is_empty() {
        outln!(
            "{} will not sync until {name} accepts that with `sync-daemon share`",
            device.unaccepted.join(", ")
        )?;
    }
    if device.misses_revocations {
        outln!("{name} takes no revocations from this daemon")?;
    }
    if let Some(warning) = &device.warning {
        outln!("warning about {name}: {warning}")?;
    }
    Ok(())
}

/// People who think in folders type `notes` for `notes/*`.
pub(super) fn note_single_documents(read: &[String], write: &[String]) {
    for name in read.iter().chain(write).filter(|pattern| !pattern.ends_with(['*', '/'])) {
        errln!("note: {name} is one document, and shares nothing under {name}/; for those, write '{name}/*'");
    }
}

/// Names what an earlier pairing shared, and the new one does not.
pub(super) fn note_ended(before: &DeviceStatus, now: &DeviceStatus) {
    let covers = |wide: &String, pattern: &String| {
        wide == pattern || wide.ends_with(['*', '/']) && pattern.starts_with(wide.trim_end_matches('*'))
    };
    for pattern in before.write.iter().chain(&before.read) {
        if !now.write.iter().any(|wide| covers(wide, pattern)) {
            errln!(
                "warning: {pattern} is no longer shared, because a ticket replaces the earlier one; \
                 to add it again, run `sync-daemon share` on both devices"
            );
        }
    }
}

pub(super) fn describe_grant(read: &[String], write: &[String]) -> String {
    if read.is_empty() && write.is_empty() {
        return "do nothing".to_owned();
    }
    let documents =
        |names: &[String]| if names == ["*"] { "all documents".to_owned() } else { names.join(", ") };
    let rights =
        [("read and write", write), ("read", read)].into_iter().filter(|(_, names)| !names.is_empty());
    Vec::from_iter(rights.map(|(right, names)| format!("{right} {}", documents(names)))).join(", and ")
}
