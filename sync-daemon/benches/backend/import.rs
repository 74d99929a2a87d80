//! Imports small documents with the real command, and reports the time and the peak memory of both processes.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT};
use ring::digest::{SHA256, digest};
use yrs::{Map, ReadTxn, StateVector, Text, Transact};

use crate::support::{self, Process, free_address, program};

const SIZES: [u32; 2] = [10_000, 100_000];
const BODY: &str =
    "Ask the supplier for a new quote, compare it with last year's, and tell the team by Friday.";

/// Writes a source with this many documents to a path.
type WriteSource = fn(&Path, u32) -> Result<()>;

pub(crate) async fn run() -> Result<()> {
    println!("import (target: 10,000 documents in 10 s, and flat memory at 100,000)");
    println!("| source | documents | dry run | import | again | command | daemon |");
    println!("|---|---|---|---|---|---|---|");
    let sources: [(&str, WriteSource); 3] =
        [("Hocuspocus", hocuspocus), ("automerge-repo", automerge_repo), ("JSON files", json_files)];
    for (name, write_source) in sources {
        for documents in SIZES {
            let scratch = tempfile::tempdir()?;
            write_source(&scratch.path().join("source"), documents)?;
            println!("| {name} | {documents} | {} |", measure(scratch.path(), documents).await?);
        }
    }
    Ok(())
}

/// The figures for the source in `dir`. The memory is that of the first import.
async fn measure(dir: &Path, documents: u32) -> Result<String> {
    let data = tempfile::tempdir()?;
    let daemon = Process::start(data.path(), free_address(), &[]).await;
    let import = |flags: &[&str]| {
        let (time, peak_mib) =
            support::measure(program(&["import", "source"]).to(daemon.address).args(flags).in_dir(dir));
        (time.as_secs_f64(), peak_mib)
    };
    let (dry_run, _) = import(&["--dry-run"]);
    let (first, command_mib) = import(&[]);
    let daemon_mib = daemon.peak_mib();
    let (again, _) = import(&[]);
    let stored = daemon.status().await.documents;
    ensure!(stored == documents as usize, "the daemon has {stored} of {documents} documents");
    Ok(format!("{dry_run:.2} s | {first:.2} s | {again:.2} s | {command_mib:.0} MiB | {daemon_mib:.0} MiB"))
}

fn hocuspocus(file: &Path, documents: u32) -> Result<()> {
    let mut database = rusqlite::Connection::open(file)?;
    let rows = database.transaction()?;
    rows.execute(
        "CREATE TABLE documents (name varchar(255) NOT NULL, data blob NOT NULL, UNIQUE(name))",
        [],
    )?;
    for n in 0..documents {
        let doc = yrs::Doc::new();
        let (meta, body) = (doc.get_or_insert_map("meta"), doc.get_or_insert_text("body"));
        let mut edit = doc.transact_mut();
        meta.insert(&mut edit, "title", format!("Note {n}"));
        body.insert(&mut edit, 0, BODY);
        let update = edit.encode_state_as_update_v1(&StateVector::default());
        rows.execute("INSERT INTO documents VALUES (?1, ?2)", (format!("notes/{n}"), update))?;
    }
    Ok(rows.commit()?)
}

fn automerge_repo(dir: &Path, documents: u32) -> Result<()> {
    let sha256 = |bytes: &[u8]| digest(&SHA256, bytes).as_ref().to_vec();
    for n in 0..documents {
        let mut doc = AutoCommit::new();
        doc.put(ROOT, "title", format!("Note {n}"))?;
        let body = doc.put_object(ROOT, "body", automerge::ObjType::Text)?;
        doc.splice_text(&body, 0, 0, BODY)?;
        let id = &sha256(&n.to_le_bytes())[..16];
        let id = bs58::encode([id, &sha256(&sha256(id))[..4]].concat()).into_string();
        let snapshots = dir.join(&id[..2]).join(&id[2..]).join("snapshot");
        fs::create_dir_all(&snapshots)?;
        fs::write(snapshots.join("heads"), doc.save())?;
    }
    Ok(())
}

fn json_files(dir: &Path, documents: u32) -> Result<()> {
    fs::create_dir(dir)?;
    for n in 0..documents {
        let note = serde_json::json!({ "title": format!("Note {n}"), "body": BODY, "done": false });
        fs::write(dir.join(format!("{n}.json")), note.to_string())?;
    }
    Ok(())
}
