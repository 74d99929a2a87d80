//! A shared note that the daemon cannot read. With a daemon running:
//!
//! ```sh
//! cargo run -p sync-daemon --example vault -- ws://127.0.0.1:7420 ada-data            # creates a vault, or opens it
//! cargo run -p sync-daemon --example vault -- ws://127.0.0.1:7420 bob-data INVITATION
//! ```
//!
//! Each line that you type is added to the note, in bold if it starts with `*`. `/invite NAME` prints an invitation,
//! which also works in a browser.

use crdt::doc::Expand;
use crdt::sync::DocId;
use sync_daemon_vault::{Error, Event, Role, Vault, VaultConfig};
use tokio::io::{AsyncBufReadExt, BufReader};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [daemon, directory, invitation @ ..] = &arguments[..] else {
        return Err("usage: vault DAEMON DIRECTORY [INVITATION]".into());
    };
    let config = VaultConfig::new(daemon, directory);
    let vault = match invitation.first() {
        Some(invitation) => {
            let vault = Vault::join(config, &invitation.parse()?).await?;
            println!("joined as {:?}", vault.wait_admitted().await?);
            vault
        }
        None => open_or_create(config).await?,
    };

    let (note, mut events) = ("notes".parse()?, vault.events());
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    show(&vault, &note).await?;
    loop {
        tokio::select! {
            line = lines.next_line() => match line? {
                Some(line) => handle(&vault, &note, line).await?,
                None => return Ok(vault.shutdown().await?),
            },
            event = events.recv() => match event {
                Ok(Event::Changed { novel, .. }) => {
                    for author in novel.iter().filter_map(|events| vault.author_of(events.replica)) {
                        println!("edited by {}", author.name.escape_debug());
                    }
                    show(&vault, &note).await?;
                }
                Ok(Event::Problem(problem)) => eprintln!("{}", problem.to_string().escape_debug()),
                _ => {}
            },
        }
    }
}

async fn open_or_create(config: VaultConfig) -> Result<Vault, Error> {
    match Vault::open(config.clone()).await {
        Err(Error::NoVault) => {
            let (vault, phrase) = Vault::create(config, "Owner").await?;
            println!("recovery phrase: {}", phrase.reveal());
            Ok(vault)
        }
        opened => opened,
    }
}

async fn handle(vault: &Vault, note: &DocId, line: String) -> Result<(), Error> {
    if let Some(name) = line.strip_prefix("/invite ") {
        println!("invitation: {}", vault.invite(Role::Writer, name).await?.reveal());
        return Ok(());
    }
    let written = vault.transact(note, move |tx| {
        let (mut body, words) = (tx.text("body"), line.trim_start_matches('*'));
        // A line feed starts a paragraph in the editors.
        let start = body.len() + 1;
        body.insert(start - 1, &format!("\n{words}"));
        if line.starts_with('*') {
            body.mark(start..body.len(), "bold", true, Expand::After);
        }
    });
    written.await.map(drop)
}

async fn show(vault: &Vault, note: &DocId) -> Result<(), Error> {
    let body = vault.read(note, |doc| doc.hydrate::<String>("/body").ok()).await?;
    println!("note: {:?}", body.flatten().unwrap_or_default());
    Ok(())
}
