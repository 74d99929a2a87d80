//! [`Deployment`]: one run of a live system, with a new adapter process, a new server and an empty folder.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crdt::testkit::live::{self, Command, Extras, Node, Reading, Settings, System};
use crdt::testkit::{Pick, Subject};
use serde_json::{Value, json};

use super::connection::{Connection, START_TIMEOUT, Target, now};
use super::crash::Crash;
use super::description::Description;
use super::json::{canonical, printable};
use super::process::{self, Scratch};
use super::proxy::Proxy;
use super::server::{Server, free_port};
use super::standard;

/// Whether the server and a replica have ever started. Until then, a failure to start is a mistake in the setup.
static HAS_STARTED: AtomicBool = AtomicBool::new(false);

/// A longer latency would make a run take hours.
const MAX_LATENCY: Duration = Duration::from_secs(10);

/// The options of `external live`.
#[derive(Debug)]
pub(super) struct Options {
    pub(super) server: Option<String>,
    pub(super) patience: Duration,
    /// Unless it is zero, each replica reaches the server through a proxy.
    pub(super) latency: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Options { server: None, patience: Duration::from_secs(10), latency: Duration::ZERO }
    }
}

impl Options {
    pub(super) fn check(&self) -> Result<(), String> {
        if self.has_proxies() && self.server.is_none() {
            return Err(
                "--latency needs --server, because it delays the messages from and to the server".to_owned()
            );
        }
        if self.latency > MAX_LATENCY {
            return Err(format!("--latency must be at most {MAX_LATENCY:?}; give it a unit, as in 50ms"));
        }
        Ok(())
    }

    fn has_proxies(&self) -> bool {
        !self.latency.is_zero()
    }
}

/// What the adapter does itself.
#[derive(Clone, Copy)]
struct Abilities {
    has_semantics: bool,
    has_command: bool,
    has_disconnect: bool,
}

pub(super) fn subject(
    target: &'static Target,
    description: &Description,
    options: Options,
    shrink_time: Duration,
) -> Subject {
    let has_server = options.server.is_some();
    let (least, most) = description.options().replicas.unwrap_or((2, 3));
    let most = most.min(8 - u8::from(has_server));
    let settings = Settings {
        semantics: description.semantics(),
        has_server,
        can_kill: description.has("kill"),
        can_disconnect: description.has("disconnect") || options.has_proxies(),
        reports_saved: description.has("saved"),
        replicas: (least.min(most), most),
        steps: description.options().steps.map_or(16, usize::from),
        patience: options.patience,
        shrink_time,
    };
    let mut extras = Extras::default();
    extras.has_new_device = description.options().new_device;
    extras.must_report_saved = description.options().must_report_saved;
    extras.can_close_view = description.has("close_view");
    extras.allows_interleaving = description.allows_interleaving();
    extras.latency = options.latency;
    let abilities = Abilities {
        has_semantics: settings.semantics.is_some(),
        has_command: description.has("command"),
        has_disconnect: description.has("disconnect"),
    };
    live::subject_with(description.name().leak(), settings, extras, move || {
        let deployment = Deployment::new(target, &options, abilities);
        Box::new(deployment.unwrap_or_else(|error| process::abort(&format!("cannot prepare a run: {error}"))))
    })
}

/// The fields are dropped in this order, so the folder is removed after the processes have ended.
struct Deployment {
    server: Option<Server>,
    adapter: Connection,
    folder: Scratch,
    port: u16,
    /// The proxy of each replica that has started, if the run has proxies.
    proxies: Option<BTreeMap<u8, Proxy>>,
    latency: Duration,
    abilities: Abilities,
    created: Instant,
}

impl Deployment {
    fn new(target: &'static Target, options: &Options, abilities: Abilities) -> std::io::Result<Self> {
        let (created, folder, port) = (now(), Scratch::create()?, free_port()?);
        let timeout = target.timeout.unwrap_or(START_TIMEOUT);
        let command = options.server.as_deref();
        let server = command.map(|command| Server::new(command, port, folder.path(), timeout)).transpose()?;
        Ok(Deployment {
            server,
            adapter: Connection::open(target),
            folder,
            port,
            proxies: options.has_proxies().then(BTreeMap::new),
            latency: Duration::ZERO,
            abilities,
            created,
        })
    }

    fn call(&mut self, function: &str, args: &Value) -> Result<Value, String> {
        let request = json!({"call": function, "args": args}).to_string();
        let answer = self.adapter.request(request).map_err(Crash::record)?;
        Ok(parse(&answer?))
    }

    fn start_replica(&mut self, replica: u8) -> Result<(), String> {
        let folder = self.folder.path().join(replica.to_string());
        std::fs::create_dir_all(&folder)
            .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        let port = self.open_link(replica);
        self.call("start", &json!([replica, port, folder.to_string_lossy()]))?;
        HAS_STARTED.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the port at which a replica reaches the server. It stays the same, because a client may store it.
    fn open_link(&mut self, replica: u8) -> u16 {
        let Some(proxies) = &mut self.proxies else { return self.port };
        let proxy = proxies.entry(replica).or_insert_with(|| {
            Proxy::start(self.port)
                .unwrap_or_else(|error| process::abort(&format!("cannot start a proxy: {error}")))
        });
        proxy.set_latency(self.latency);
        proxy.set_cut(false);
        proxy.port()
    }
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_default()
}

impl System for Deployment {
    fn start(&mut self, node: Node) -> Result<(), String> {
        let result = match node {
            Node::Replica(replica) => self.start_replica(replica),
            Node::Server => self.server.as_mut().map_or(Ok(()), Server::start),
        };
        match result {
            Err(error) if !HAS_STARTED.load(Ordering::Relaxed) => {
                process::abort(&format!("the system does not start: {error}"))
            }
            result => result,
        }
    }

    fn kill(&mut self, node: Node) -> Result<(), String> {
        match (node, &mut self.server) {
            (Node::Replica(replica), _) => self.call("kill", &json!([replica])).map(drop),
            (Node::Server, server) => {
                server.as_mut().map_or(Ok(()), Server::kill).or_else(|error| process::abort(&error))
            }
        }
    }

    fn set_connected(&mut self, replica: u8, is_connected: bool) -> Result<(), String> {
        if self.abilities.has_disconnect {
            self.call(if is_connected { "reconnect" } else { "disconnect" }, &json!([replica]))?;
        } else if let Some(proxy) = self.proxies.as_ref().and_then(|proxies| proxies.get(&replica)) {
            proxy.set_cut(!is_connected);
        }
        Ok(())
    }

    fn set_latency(&mut self, latency: Duration) -> Result<(), String> {
        self.latency = latency;
        for proxy in self.proxies.iter().flat_map(BTreeMap::values) {
            proxy.set_latency(latency);
        }
        Ok(())
    }

    fn set_view_open(&mut self, replica: u8, is_open: bool) -> Result<(), String> {
        self.call(if is_open { "open_view" } else { "close_view" }, &json!([replica])).map(drop)
    }

    fn read(&mut self, replica: u8) -> Result<Reading, String> {
        let text = canonical(&self.call("view", &json!([replica]))?);
        Ok(Reading { shown: self.abilities.has_semantics.then(|| standard::shown(&text)), text })
    }

    fn command(&mut self, replica: u8, view: &Reading, pick: &mut Pick<'_>) -> Result<Command, String> {
        let command = match self.abilities.has_command {
            true => self.call("command", &json!([replica, Vec::from_iter((0..5).map(|_| pick.byte()))]))?,
            false => parse(&standard::command(pick, Some(&view.text))),
        };
        let (text, label) =
            (command.to_string(), printable(&command.get("$label").unwrap_or(&command).to_string()));
        Ok(Command { action: self.abilities.has_semantics.then(|| standard::action(&text)), text, label })
    }

    fn edit(&mut self, replica: u8, view: &Reading, command: &Command) -> Result<bool, String> {
        Ok(self.call("edit", &json!([replica, parse(&command.text), parse(&view.text)]))? != false)
    }

    fn is_saved(&mut self, replica: u8) -> Result<bool, String> {
        let saved = self.call("saved", &json!([replica]))?;
        Ok(saved.as_bool().unwrap_or_else(|| {
            process::abort(&format!("`saved` must return true or false, not {}", canonical(&saved)))
        }))
    }

    fn sleep(&mut self, time: Duration) {
        std::thread::sleep(time);
    }

    fn elapsed(&self) -> Duration {
        self.created.elapsed()
    }
}
