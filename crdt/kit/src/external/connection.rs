//! [`Connection`]: requests to a process and its replies, one line of JSON each.

use std::fmt;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use crdt::testkit::internal::Raised;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::crash::Crash;
use super::json::printable;
use super::process::{self, Process, Silence};

/// How long a process may take for a reply, unless the user says otherwise.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The same for its first reply. The command may have to compile the program.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Shrinking a hang waits for it many times, so it takes a fifth of the timeout, but at least this.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_LINE_BYTES: usize = 64 << 20;
/// How many characters of a line an error shows.
const SHOWN_CHARS: usize = 2_000;
/// How many characters of the user's code, and how many frames, an error of the type shows.
const SHOWN_CODE: usize = 400;
const SHOWN_FRAMES: usize = 16;

/// The program under test.
#[derive(Debug)]
pub(super) struct Target {
    /// The program and its arguments; not empty.
    pub(super) command: Vec<String>,
    pub(super) timeout: Option<Duration>,
}

/// A line from the process. It has a result or an error.
#[derive(Deserialize)]
pub(super) struct Reply<'a> {
    #[serde(borrow, default, deserialize_with = "even_null")]
    result: Option<&'a RawValue>,
    error: Option<String>,
    #[serde(rename = "type")]
    error_type: Option<String>,
    place: Option<Place>,
    /// The innermost line of the user's code, if that is in another file than the class.
    cause: Option<Place>,
    stack: Option<Vec<String>>,
    /// A mistake in the setup, for which no schedule is to blame.
    fatal: Option<String>,
    #[serde(default)]
    poisoned: bool,
    reached: Option<Vec<String>>,
}

/// The line of the user's code that an error comes from.
#[derive(Deserialize)]
struct Place {
    file: String,
    line: u64,
    code: Option<String>,
}

impl fmt::Display for Place {
    /// The code of the line stays the same while the file is edited, and its number does not.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.code {
            Some(code) => write!(f, "{}: {}", self.file, String::from_iter(code.chars().take(SHOWN_CODE))),
            None => write!(f, "{}:{}", self.file, self.line),
        }
    }
}

fn even_null<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

impl<'a> Reply<'a> {
    fn parse(line: &'a [u8]) -> Result<Self, String> {
        if !line.starts_with(b"{") {
            return Err("it is not a JSON object".to_owned());
        }
        match serde_json::from_slice(line).map_err(|error| printable(&error.to_string()))? {
            Reply { fatal: Some(message), .. } => process::abort(&printable(&message)),
            Reply { result: None, error: None, .. } => {
                Err(r#"it has neither "result" nor "error""#.to_owned())
            }
            reply => Ok(reply),
        }
    }

    /// Whether the error has left the whole process unusable, as a trap of WebAssembly does.
    pub(super) fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    /// The JSON text of the result or the error's message, and the situations that the call has reached.
    pub(super) fn into_parts(self) -> (Result<&'a str, String>, Vec<String>) {
        let result = self.error_text().map_or(Ok(self.result.map_or("null", RawValue::get)), Err);
        (result, self.reached.unwrap_or_default())
    }

    fn error_text(&self) -> Option<String> {
        let message = printable(self.error.as_deref()?);
        let origin = match (self.error_type.as_deref(), &self.place) {
            (error_type, Some(place)) => Some(format!("{} in {place}", error_type.unwrap_or("an error"))),
            (error_type, None) => error_type.map(str::to_owned),
        };
        let cause = self.cause.as_ref().map_or_else(String::new, |cause| format!(", from {cause}"));
        let origin = origin.map(|origin| printable(&(origin + &cause)));
        let frames =
            Vec::from_iter(self.stack.iter().flatten().take(SHOWN_FRAMES).map(|frame| printable(frame)));
        let stack = frames.iter().map(String::as_str).collect();
        Some(Raised { message: &message, origin: origin.as_deref(), stack }.to_string())
    }
}

type Receive<'a> = &'a mut dyn FnMut(Reply<'_>) -> ControlFlow<()>;

/// How a process has broken the protocol.
enum Fault {
    Silent(Silence),
    /// A line, and why it is not a reply.
    Unexpected(Vec<u8>, String),
}

/// A running process. If it prints anything but replies, the whole program [aborts](process::abort).
pub(super) struct Connection {
    target: &'static Target,
    process: Process,
    /// Output, of which the first `consumed` bytes have been handled.
    output: Vec<u8>,
    consumed: usize,
    /// The last request that was answered, and its reply.
    last_exchange: Option<(String, Vec<u8>)>,
    has_hung: bool,
    is_killed: bool,
}

impl Connection {
    pub(super) fn open(target: &'static Target) -> Self {
        let (program, args) = (&target.command[0], &target.command[1..]);
        let process = Process::start(program, args)
            .unwrap_or_else(|error| process::abort(&format!("cannot start {program}: {error}")));
        Connection {
            target,
            process,
            output: Vec::new(),
            consumed: 0,
            last_exchange: None,
            has_hung: false,
            is_killed: false,
        }
    }

    /// Ends the process. The next exchange starts a new one.
    pub(super) fn restart(&mut self) {
        self.process.kill();
        self.is_killed = true;
    }

    pub(super) fn is_alive(&self) -> bool {
        !self.is_killed
    }

    /// Shortens the timeout after a hang.
    pub(super) fn expect_hangs(&mut self) {
        self.has_hung = true;
    }

    /// Sends requests, and passes their replies to `receive` in order. If that breaks off, or after a crash, the process
    /// is of no further use.
    pub(super) fn exchange(&mut self, requests: &[String], receive: Receive<'_>) -> Result<(), Crash> {
        if requests.is_empty() {
            return Ok(());
        }
        if self.is_killed {
            *self = Connection { has_hung: self.has_hung, ..Connection::open(self.target) };
        }
        let mut answered = 0;
        let counting = &mut |reply: Reply<'_>| {
            answered += 1;
            receive(reply)
        };
        let Err(fault) = self.try_exchange(requests, counting) else { return Ok(()) };
        let (what, details) = self.explain(&fault, requests.get(answered));
        let Fault::Silent(silence) = fault else { process::abort(&details) };
        let is_hang = matches!(silence, Silence::TimedOut);
        // The process may have held replies back, so any of several open requests can be the cause.
        let is_exact = requests.len() == 1;
        Err(Crash { what, details, is_hang, is_exact })
    }

    /// The JSON text of one request's result, or the message of its error.
    pub(super) fn request(&mut self, request: String) -> Result<Result<String, String>, Crash> {
        let mut answer = Ok(String::new());
        self.exchange(&[request], &mut |reply| {
            answer = reply.into_parts().0.map(str::to_owned);
            ControlFlow::Continue(())
        })?;
        Ok(answer)
    }

    fn try_exchange(&mut self, requests: &[String], receive: Receive<'_>) -> Result<(), Fault> {
        self.process.write((requests.join("\n") + "\n").into_bytes());
        for request in requests {
            let line = self.read_line()?;
            let next = match Reply::parse(&line) {
                Ok(reply) => receive(reply),
                Err(reason) => return Err(Fault::Unexpected(line, reason)),
            };
            if next.is_break() {
                return Ok(());
            }
            let (last_request, last_reply) = self.last_exchange.get_or_insert_default();
            last_request.clone_from(request);
            *last_reply = line;
        }
        match self.output[self.consumed..].trim_ascii() {
            [] => Ok(()),
            rest => Err(Fault::Unexpected(rest.to_vec(), "every request was answered already".to_owned())),
        }
    }

    /// The next line that is not blank.
    fn read_line(&mut self) -> Result<Vec<u8>, Fault> {
        let (mut searched, mut deadline) = (self.consumed, None);
        loop {
            if let Some(len) = self.output[searched..].iter().position(|byte| *byte == b'\n') {
                let line = &self.output[self.consumed..searched + len];
                // .NET starts its output with a byte order mark. The parser of the reply reports what is not text.
                let line = str::from_utf8(line).map_or(line, |text| crdt_input::trim(text).as_bytes());
                searched += len + 1;
                self.consumed = searched;
                if !line.is_empty() {
                    return Ok(line.to_vec());
                }
                continue;
            }
            self.output.drain(..std::mem::take(&mut self.consumed));
            searched = self.output.len();
            if searched > MAX_LINE_BYTES {
                let line = std::mem::take(&mut self.output);
                return Err(Fault::Unexpected(line, "it is longer than 64 MiB".to_owned()));
            }
            let left =
                deadline.get_or_insert_with(|| now() + self.patience()).saturating_duration_since(now());
            self.output.extend(self.process.read(left).map_err(Fault::Silent)?);
        }
    }

    fn timeout(&self) -> Duration {
        let usual = if self.last_exchange.is_none() { START_TIMEOUT } else { TIMEOUT };
        self.target.timeout.unwrap_or(usual)
    }

    fn patience(&self) -> Duration {
        let timeout = self.timeout();
        let has_started = self.last_exchange.is_some();
        if self.has_hung && has_started { (timeout / 5).max(SHORT_TIMEOUT).min(timeout) } else { timeout }
    }

    /// Describes a fault briefly, and then with the last exchange and the request that has no reply.
    fn explain(&self, fault: &Fault, open: Option<&String>) -> (String, String) {
        let unfinished = self.output.get(self.consumed..).filter(|rest| !rest.is_empty());
        let (what, printed) = match fault {
            Fault::Silent(Silence::Exited(status)) => {
                (format!("ended before it replied ({status})"), unfinished)
            }
            Fault::Silent(Silence::ClosedOutput) => ("closed its standard output".to_owned(), unfinished),
            Fault::Silent(Silence::TimedOut) => {
                let hint = "it hangs, does not flush its output, or needs a longer --timeout";
                (format!("did not reply within {:?}: {hint}", self.timeout()), unfinished)
            }
            Fault::Unexpected(line, reason) => {
                let hint = "Standard output is for replies only; log to standard error";
                (format!("printed a line that is not a reply: {reason}. {hint}"), Some(&line[..]))
            }
        };
        let last = self.last_exchange.iter();
        let last = last.flat_map(|(request, reply)| [("sent", request.as_bytes()), ("received", &reply[..])]);
        let is_open =
            |request: &&String| self.last_exchange.as_ref().is_none_or(|(last, _)| last != *request);
        let open = open.filter(is_open).map(|request| ("sent", request.as_bytes()));
        let lines = last.chain(open).chain(printed.map(|line| ("received", line)));
        let lines =
            String::from_iter(lines.map(|(label, line)| format!("\n  {label:<8}  {}", shorten(line))));
        let details =
            format!("`{}` {what}.\nThe last exchange:{lines}", shell_words::join(&self.target.command));
        (what, details)
    }
}

fn shorten(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(line);
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}… ({} bytes)", printable(&text[..end]), line.len()),
        None => printable(&text),
    }
}

#[allow(clippy::disallowed_methods)] // Only timeouts and live systems read the clock.
pub(super) fn now() -> Instant {
    Instant::now()
}
