//! An offline-first to-do list. It stores its data in a directory, and syncs when it can reach a daemon:
//!
//! ```sh
//! cargo run -p sync-daemon --example todo -- mine add "buy milk"      # offline: saved in ./mine
//! cargo daemon run --data-dir server &                                # later, start a daemon
//! cargo run -p sync-daemon --example todo -- mine list                # sends what was saved
//! cargo run -p sync-daemon --example todo -- yours done 1             # another device
//! cargo run -p sync-daemon --example todo -- yours move 1 3
//! ```
//!
//! Set `SYNC_TO` to use a daemon other than `ws://127.0.0.1:7420`.

use std::time::Duration;

use crdt::sync::{DocId, Interest};
use serde::{Deserialize, Serialize};
use sync_daemon_client::{Abort, Client, ClientConfig, OpenOptions};
use tokio::time::timeout;

#[derive(Default, Serialize, Deserialize)]
struct Todo {
    items: Vec<Item>,
}

/// If one person checks off an item while another moves it, both changes are kept.
#[derive(Serialize, Deserialize)]
struct Item {
    what: String,
    #[serde(default)]
    done: bool,
}

enum Command {
    List,
    Add(String),
    SetDone(usize, bool),
    Drop(usize),
    Move(usize, usize),
}

const USAGE: &str = "usage: todo DIRECTORY (list | add TEXT | done N | undone N | drop N | move N TO)";
/// How long to wait for the daemon before working offline.
const SYNC_TIMEOUT: Duration = Duration::from_secs(1);

#[tokio::main]
async fn main() {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        std::process::exit(1)
    }
}

async fn run() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().skip(1).map(String::as_str).collect();
    let Some((directory, command)) = args.first().filter(|first| !first.starts_with('-')).zip(parse(&words))
    else {
        eprintln!("{USAGE}");
        std::process::exit(2)
    };
    let list: DocId = "todo".parse()?;
    let daemon = std::env::var("SYNC_TO").unwrap_or("ws://127.0.0.1:7420".into());
    let mut config = ClientConfig::new("todo", &daemon, Interest::one(list.clone()));
    config.data_dir = Some(directory.into());
    let client = Client::start(config).await?;
    let todo = client.open(&list, OpenOptions::new(Todo::default())).await?;
    _ = timeout(SYNC_TIMEOUT, todo.wait_synced()).await; // the next wait reports a failure
    todo.update(move |todo| execute(command, &mut todo.items)).await?;
    let saved = timeout(SYNC_TIMEOUT, todo.wait_synced()).await;
    client.shutdown().await?;

    let items = &todo.get()?.items;
    if items.is_empty() {
        println!("nothing to do");
    }
    for (n, item) in (1..).zip(items) {
        println!("{n:>3} [{}] {}", if item.done { "x" } else { " " }, item.what);
    }
    match saved {
        Ok(Ok(())) => println!("saved here and on the daemon"),
        Ok(Err(error)) => println!("kept here: {error}"),
        Err(_) => println!("offline: kept here, sent next time"),
    }
    Ok(())
}

fn parse(words: &[&str]) -> Option<Command> {
    // People count from 1.
    let index = |word: &str| word.parse::<usize>().ok()?.checked_sub(1);
    Some(match *words {
        ["list"] | [] => Command::List,
        ["add", text] => Command::Add(text.into()),
        [word @ ("done" | "undone"), n] => Command::SetDone(index(n)?, word == "done"),
        ["drop", n] => Command::Drop(index(n)?),
        ["move", n, to] => Command::Move(index(n)?, index(to)?),
        _ => return None,
    })
}

fn execute(command: Command, items: &mut Vec<Item>) -> Result<(), Abort> {
    match command {
        Command::List => {}
        Command::Add(what) => items.push(Item { what, done: false }),
        Command::SetDone(n, done) if n < items.len() => items[n].done = done,
        Command::Drop(n) if n < items.len() => drop(items.remove(n)),
        Command::Move(n, to) if n < items.len() => {
            let item = items.remove(n);
            items.insert(to.min(items.len()), item);
        }
        _ => return Err("there is no such item".into()),
    }
    Ok(())
}
