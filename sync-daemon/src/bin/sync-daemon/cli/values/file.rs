//! `put --file`, which writes a JSON file or standard input to a document.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use crdt::internal::ShapeRule;
use crdt::sync::DocId;
use hyper::Method;
use serde::Deserialize;
use sync_daemon::internal::command::{CommandReply, MAX_REQUEST_BYTES};
use sync_daemon::internal::content::json::JsonEdit;
use sync_daemon::internal::http::encode_percent;

use super::super::write::{Destination, WriteArgs};

#[derive(Debug, Args)]
pub(super) struct FileArgs {
    /// Read the document's new content from this JSON file, or from standard input for -. The file can be in
    /// UTF-8, or in UTF-16 with a byte order mark
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The file is a merge patch (RFC 7386) for an existing document: keys that it lacks stay, and null removes one
    #[arg(long, requires = "file")]
    merge: bool,
    /// The file is a JSON patch (RFC 6902) for an existing document
    #[arg(long, requires = "file", conflicts_with = "merge")]
    patch: bool,
    /// Store the file's strings at this JSON pointer as collaborative texts; * stands for any key or index
    #[arg(long, requires = "file", value_name = "POINTER")]
    text: Vec<String>,
    /// Store the file's integers at this JSON pointer as counters
    #[arg(long, requires = "file", value_name = "POINTER")]
    counter: Vec<String>,
    /// Store the file's arrays at this JSON pointer as sets
    #[arg(long, requires = "file", value_name = "POINTER")]
    set: Vec<String>,
    /// Match the elements of an array by this field, as in /rows/*/sku
    #[arg(long, requires = "file", value_name = "POINTER")]
    key: Vec<String>,
    /// Let the records at this JSON pointer move to other lists and keys
    #[arg(long, requires = "file", value_name = "POINTER")]
    movable: Vec<String>,
    /// Let records move, keep deleted ones in the trash, and leave templates and resets to --template and --resettable
    #[arg(long, requires = "file")]
    declared: bool,
    /// The content of an entry at this JSON pointer appears once if several writers create it with the same value
    #[arg(long, requires = "file", value_name = "POINTER")]
    template: Vec<String>,
    /// Store the file's integers at this JSON pointer as counters that a 0 resets
    #[arg(long, requires = "file", value_name = "POINTER")]
    resettable: Vec<String>,
    /// Store the new strings of an automerge document as plain values, unless --text selects them
    #[arg(long, requires = "file", value_name = "KIND", value_parser = ["plain"])]
    strings: Option<String>,
}

pub(super) async fn put(doc: &str, args: FileArgs, write: WriteArgs) -> anyhow::Result<u8> {
    let (doc, file): (DocId, _) = (doc.parse()?, args.file.as_deref().filter(|file| *file != Path::new("-")));
    let source = file.map_or_else(|| "standard input".to_owned(), |file| file.display().to_string());
    let text = read(file).with_context(|| format!("cannot read {source}"))?;
    let (method, content_type, parsed) = if args.merge {
        (Method::PATCH, "application/merge-patch+json", JsonEdit::parse_merge_patch(&text))
    } else if args.patch {
        (Method::PATCH, "application/json-patch+json", JsonEdit::parse_json_patch(&text))
    } else {
        (Method::PUT, "application/json", JsonEdit::parse_put_lazily(&text))
    };
    parsed.with_context(|| format!("cannot use {source}"))?;

    let path = format!("/v1/doc/{}{}", encode_percent(doc.as_str()), args.query());
    let destination = Destination::of_any_kind(doc, write).await?;
    let answer = destination.send(method, &path, Some((content_type, text.into()))).await?;
    destination
        .report(CommandReply::deserialize(&answer).context("unexpected response; is it a sync-daemon?")?)
}

impl FileArgs {
    /// The values of the flag for a rule.
    fn pointers(&self, rule: &ShapeRule) -> &[String] {
        match rule {
            ShapeRule::Text => &self.text,
            ShapeRule::Counter => &self.counter,
            ShapeRule::Set => &self.set,
            ShapeRule::Key(_) => &self.key,
            ShapeRule::Movable => &self.movable,
            ShapeRule::Template => &self.template,
            ShapeRule::Resettable => &self.resettable,
            ShapeRule::Flag | ShapeRule::Bytes | ShapeRule::Exact | ShapeRule::Tag(_) | ShapeRule::Atomic => {
                &[]
            }
        }
    }

    fn query(&self) -> String {
        let patterns = ShapeRule::of_http().flat_map(|(name, rule)| {
            // The other paths of the command line have no leading slash.
            let pointers = self.pointers(rule).iter().map(|pointer| pointer.trim_prefix('/'));
            pointers.map(move |pointer| format!("{name}=/{}", encode_percent(pointer)))
        });
        let parameters = patterns.chain(self.strings.iter().map(|kind| format!("strings={kind}")));
        parameters
            .chain(self.declared.then(|| "declared=true".to_owned()))
            .enumerate()
            .map(|(index, it)| format!("{}{it}", if index == 0 { '?' } else { '&' }))
            .collect()
    }
}

/// Reads a file, or standard input, as UTF-8.
fn read(file: Option<&Path>) -> anyhow::Result<Vec<u8>> {
    let input: Box<dyn Read> = match file {
        Some(file) => Box::new(File::open(file)?),
        None => Box::new(io::stdin()),
    };
    let mut bytes = Vec::new();
    input.take(MAX_REQUEST_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() <= MAX_REQUEST_BYTES, "it is larger than {} MiB", MAX_REQUEST_BYTES >> 20);
    Ok(crdt_input::decode(&bytes)?.into_owned().into_bytes())
}
