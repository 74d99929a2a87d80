//! A desktop window on a shared board: `window USER DAEMON_URL [DATA_DIR]`

mod app;
mod board;
mod people;
mod text_box;

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;

use crdt::sync::{DocId, Interest};
use eframe::egui::{Theme, ViewportBuilder};
use pollster::block_on;
use sync_daemon_client::{AccessToken, Client, ClientConfig};

use crate::app::App;
use crate::board::Board;

fn main() -> ExitCode {
    if let Err(error) = run() {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn run() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let (Some(user), Some(daemon)) = (args.next(), args.next()) else {
        return Err("usage: window USER DAEMON_URL [DATA_DIR]".into());
    };
    let doc: DocId = "boards/team".parse()?;
    let mut config = ClientConfig::new(&user, &daemon, Interest::one(doc.clone()));
    config.data_dir = args.next().map(PathBuf::from);
    if let Ok(token) = std::env::var("SYNC_ACCESS_TOKEN") {
        config.credentials.access_token = Some(AccessToken::from(token.as_str()));
    }

    // The client brings its own threads. Neither this call nor `open` waits for the network, so the window also opens offline.
    let client = block_on(Client::start(config))?;
    let shown = show_window(user, &client, &doc);

    // Edits are saved and sent in the background, so the last ones need this even if the window has failed.
    // An error means that edits are lost, which is why it goes before that of the window.
    block_on(client.shutdown())?;
    shown
}

/// Returns when the user has closed the window.
fn show_window(user: String, client: &Client, doc: &DocId) -> Result<(), Box<dyn Error>> {
    let handle = block_on(client.open(doc, Board::options()))?;

    let title = format!("Board: {user}");
    let viewport = ViewportBuilder::default().with_inner_size([720.0, 400.0]);
    let options = eframe::NativeOptions { viewport, ..Default::default() };
    let create: eframe::AppCreator = Box::new(|creation| {
        creation.egui_ctx.set_theme(Theme::Light);
        let app = App::new(&creation.egui_ctx, user, client.clone(), handle)?;
        Ok(Box::new(app))
    });
    eframe::run_native(&title, options, create)?;
    Ok(())
}
