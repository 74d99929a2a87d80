//! The file in the data directory that keeps the peers that were added at run time, one address in each line.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use sync_daemon_store::error::StartError;
use sync_daemon_store::platform;

use super::{Member, Source};

const FILE: &str = "added-peers";
const HEADER: &str =
    "# The peers that `sync-daemon peers add` has added. The daemon reads this file when it starts.\n";

/// Reads the added peers of a data directory, which need not exist yet.
fn read(dir: &Path) -> Result<Vec<Member>, StartError> {
    let unusable = |source| StartError::DataDir { path: dir.to_owned(), source };
    let text = match crdt_input::read_file(dir.join(FILE)) {
        Ok(text) => text,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => String::new(),
        Err(error) => return Err(unusable(io::Error::new(error.kind(), format!("{FILE}: {error}")))),
    };
    let lines = (1..).zip(text.lines().map(str::trim));
    let parse = |(number, line): (usize, &str)| {
        Member::parse(line, Source::Added).map_err(|_| {
            let message = format!("line {number} of {FILE} is not a valid peer address");
            unusable(io::Error::new(ErrorKind::InvalidData, message))
        })
    };
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(parse).collect()
}

/// Replaces the file atomically and durably. Only its owner can read it, as an address may contain an access token.
fn write(dir: &Path, addresses: &[String]) -> io::Result<()> {
    let text = addresses.iter().fold(HEADER.to_owned(), |text, address| text + address + "\n");
    platform::fs::replace(&dir.join(FILE), text.as_bytes())
}

/// Returns whether there was such a file.
pub(super) fn forget(dir: &Path) -> io::Result<bool> {
    let exists = dir.join(FILE).try_exists()?;
    if exists {
        write(dir, &[])?;
    }
    Ok(exists)
}

/// The file of added peers, and what it holds.
#[derive(Debug)]
pub(super) struct SavedPeers {
    data_dir: Option<PathBuf>,
    addresses: Vec<String>,
}

impl SavedPeers {
    /// Also returns the peers that were added in earlier runs.
    pub(super) fn load(data_dir: Option<&Path>) -> Result<(Self, Vec<Member>), StartError> {
        let added = data_dir.map(read).transpose()?.unwrap_or_default();
        Ok((SavedPeers { data_dir: data_dir.map(Path::to_owned), addresses: added_addresses(&added) }, added))
    }

    /// Brings the file of added peers up to date.
    pub(super) async fn save(&mut self, members: &[Member]) -> io::Result<()> {
        let addresses = added_addresses(members);
        let Some(dir) = self.data_dir.clone().filter(|_| addresses != self.addresses) else { return Ok(()) };
        let written = platform::offload(move || write(&dir, &addresses).map(|()| addresses)).await;
        self.addresses = written.ok_or(io::ErrorKind::Interrupted)??;
        Ok(())
    }
}

fn added_addresses(members: &[Member]) -> Vec<String> {
    let added = members.iter().filter(|member| member.source == Source::Added);
    added.map(|member| member.address.clone()).collect()
}
