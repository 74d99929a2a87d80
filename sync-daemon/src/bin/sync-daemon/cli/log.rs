//! The daemon's log output.
//!
//! A dedicated thread writes the log, so a full disk or a stalled pipe drops log lines but never blocks the
//! daemon. `tracing-appender` works the same way, but does not count the lines lost to write errors.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use clap::ValueEnum;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, reload};

use crate::output;

/// How many bytes of log lines may wait for the output. Further lines are dropped.
const MAX_QUEUED: usize = 1 << 20;
/// How often a quiet daemon tries to report dropped lines.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long the last lines may take to be written when the daemon ends.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before writing again to a non-blocking output that is full.
const PAUSE_WHEN_FULL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum LogFormat {
    Text,
    Json,
}

/// Parses a log level, or a filter in the syntax of [`EnvFilter`].
pub(super) fn filter(text: &str) -> Result<String, String> {
    const EXPECTED: &str =
        "expected error, warn, info, debug, trace or off, or a filter such as warn,sync_daemon_engine=debug";
    let directives = text.split(',').map(str::trim).filter(|directive| !directive.is_empty());
    let directives = directives.map(|text| if text.eq_ignore_ascii_case("warning") { "warn" } else { text });
    let directives = Vec::from_iter(directives);
    // Any other word would be taken for the name of a module, so a misspelled level would silence the log.
    let is_clear = |directive: &&str| {
        directive.parse::<LevelFilter>().is_ok()
            || directive.contains(['=', '_', ':', '['])
            || *directive == "crdt"
    };
    let filter = directives.join(",");
    let is_valid =
        !filter.is_empty() && directives.iter().all(is_clear) && EnvFilter::try_new(&filter).is_ok();
    if is_valid { Ok(filter) } else { Err(EXPECTED.to_owned()) }
}

/// At the trace level, the WebSocket library prints whole requests and messages, with their access tokens. The
/// PostgreSQL library prints the parameters of every statement, which contain documents.
fn is_free_of_secrets(event: &tracing::Metadata<'_>) -> bool {
    (*event.level() != tracing::Level::TRACE || !event.target().contains("tungstenite"))
        && !event.target().starts_with("tokio_postgres")
}

/// Changes the level of the installed log.
#[derive(Debug)]
pub(super) struct LogLevel(reload::Handle<EnvFilter, Registry>);

impl LogLevel {
    /// Applies a result of [`filter`].
    pub(super) fn set(&self, filter: &str) {
        // This fails only if the subscriber is gone, and the global one never is.
        let _ = self.0.reload(EnvFilter::new(filter));
    }
}

/// A handle to the thread that writes the log. Queuing a line never blocks or fails.
#[derive(Clone, Debug)]
pub(super) struct Log {
    queue: mpsc::Sender<Entry>,
    counts: Arc<Counts>,
    format: LogFormat,
}

#[derive(Debug)]
enum Entry {
    Line(String),
    /// A request to reply once all earlier lines have been handled.
    Flush(mpsc::Sender<()>),
}

#[derive(Debug, Default)]
struct Counts {
    queued_bytes: AtomicUsize,
    /// Lines that were dropped and have not been reported yet.
    dropped: AtomicU64,
}

impl Log {
    /// Sends all events and panics of this process to standard error, through a new log.
    pub(super) fn install(format: LogFormat, filter: &str) -> io::Result<(Log, LogLevel)> {
        let log = Log::start(format, io::stderr())?;
        // Module paths help only with writing a filter for debugging.
        let shows_modules = ["debug", "trace"].iter().any(|level| filter.to_lowercase().contains(level));
        let (filter, level) = reload::Layer::new(EnvFilter::new(filter));
        let writer = log.clone();
        let subscriber = tracing_subscriber::registry().with(filter).with(filter_fn(is_free_of_secrets));
        let lines = tracing_subscriber::fmt::layer()
            .with_writer(move || writer.clone())
            .with_ansi(output::stderr_supports_ansi());
        match format {
            LogFormat::Text => {
                subscriber.with(lines.with_target(shows_modules).fmt_fields(EscapedFields)).init()
            }
            LogFormat::Json => subscriber.with(lines.json()).init(),
        }
        // The default hook writes to standard error itself, and would block the thread that panics.
        let panics = log.clone();
        std::panic::set_hook(Box::new(move |panic| {
            let backtrace = Backtrace::capture();
            let is_captured = backtrace.status() == BacktraceStatus::Captured;
            let message = if is_captured { format!("{panic}\n{backtrace}") } else { panic.to_string() };
            panics.push(format.line("ERROR", &message));
        }));
        Ok((log, LogLevel(level)))
    }

    fn start(format: LogFormat, out: impl Write + Send + 'static) -> io::Result<Log> {
        let (queue, entries) = mpsc::channel();
        let counts = Arc::new(Counts::default());
        let sink = Sink { out, format, counts: Arc::clone(&counts), in_mid_line: false };
        std::thread::Builder::new().name("log".into()).spawn(move || sink.run(&entries))?;
        Ok(Log { queue, counts, format })
    }

    /// Logs the error that ends the daemon, whatever the filter is.
    pub(super) fn fatal(&self, error: &anyhow::Error) {
        self.push(match self.format {
            LogFormat::Text => output::escape_lines(&format!("error: {error:#}\n")),
            LogFormat::Json => self.format.line("ERROR", &format!("{error:#}")),
        });
    }

    /// Returns a guard that flushes the log when the daemon ends, also by a panic.
    pub(super) fn flush_on_drop(&self) -> FlushGuard {
        FlushGuard(self.queue.clone())
    }

    fn push(&self, line: String) {
        let line = match self.format {
            LogFormat::Text => line,
            LogFormat::Json => output::escape_json(&line),
        };
        let reserve = |queued: usize| (queued < MAX_QUEUED).then_some(queued + line.len());
        if self.counts.queued_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, reserve).is_ok() {
            let _ = self.queue.send(Entry::Line(line));
        } else {
            self.counts.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// When dropped, waits until the queued lines are written, but no longer than [`FLUSH_TIMEOUT`].
#[derive(Debug)]
pub(super) struct FlushGuard(mpsc::Sender<Entry>);

impl Drop for FlushGuard {
    fn drop(&mut self) {
        let (reply, flushed) = mpsc::channel();
        let _ = self.0.send(Entry::Flush(reply));
        let _ = flushed.recv_timeout(FLUSH_TIMEOUT);
    }
}

/// The subscriber passes each event in one call.
impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(String::from_utf8_lossy(line).into_owned());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl LogFormat {
    /// Formats a line as the subscriber does, for messages that no filter may hide.
    fn line(self, level: &str, message: &str) -> String {
        let mut time = String::new();
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        let target = module_path!();
        match self {
            LogFormat::Text => format!("{time} {level:>5} {}\n", output::escape(message)),
            LogFormat::Json => {
                let fields = serde_json::json!({ "message": message });
                let line = serde_json::json!({ "timestamp": time, "level": level, "fields": fields, "target": target });
                format!("{line}\n")
            }
        }
    }
}

/// Escapes the fields of an event, so that a peer can neither forge a log line nor control the terminal.
struct EscapedFields;

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&output::escape(&text))
    }
}

/// The state of the thread that writes the log.
struct Sink<W> {
    out: W,
    format: LogFormat,
    counts: Arc<Counts>,
    /// Whether the output ends with a part of a line, because a write failed halfway.
    in_mid_line: bool,
}

impl<W: Write> Sink<W> {
    fn run(mut self, entries: &mpsc::Receiver<Entry>) {
        loop {
            let entry = entries.recv_timeout(RETRY_INTERVAL);
            self.report_dropped();
            match entry {
                Ok(Entry::Line(line)) => {
                    if self.write_line(&line).is_err() {
                        self.counts.dropped.fetch_add(1, Ordering::Relaxed);
                    }
                    self.counts.queued_bytes.fetch_sub(line.len(), Ordering::Relaxed);
                }
                Ok(Entry::Flush(reply)) => drop(reply.send(())),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn report_dropped(&mut self) {
        let dropped = self.counts.dropped.load(Ordering::Relaxed);
        if dropped > 0 {
            let message = format!("{dropped} log lines were dropped because the log could not be written");
            if self.write_line(&self.format.line("WARN", &message)).is_ok() {
                self.counts.dropped.fetch_sub(dropped, Ordering::Relaxed);
            }
        }
    }

    fn write_line(&mut self, line: &str) -> io::Result<()> {
        if self.in_mid_line {
            self.write_all(b"\n")?;
        }
        self.write_all(line.as_bytes())
    }

    fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.out.write(bytes) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    bytes = bytes.get(written..).unwrap_or_default();
                    self.in_mid_line = !bytes.is_empty();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    std::thread::sleep(PAUSE_WHEN_FULL)
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn every_line_for_a_stalled_pipe_is_written_or_counted() {
        const LINES: u64 = 5_000;
        let (reader, writer) = io::pipe().unwrap();
        let log = Log::start(LogFormat::Json, writer).unwrap();
        for _ in 0..LINES {
            log.push(LogFormat::Json.line("INFO", &"x".repeat(1_000)));
        }
        drop(log);
        let (mut written, mut dropped) = (0, 0);
        for line in BufReader::new(reader).lines() {
            let line: serde_json::Value = serde_json::from_str(&line.unwrap()).unwrap();
            match line["fields"]["message"].as_str().unwrap().split_once(" log lines were dropped") {
                Some((count, _)) => dropped += count.parse::<u64>().unwrap(),
                None => written += 1,
            }
        }
        assert!(dropped > 0);
        assert_eq!(written + dropped, LINES);
    }

    #[test]
    fn a_line_that_was_cut_off_is_ended_when_there_is_room_again() {
        let (mut small, mut large) = ([0; 4], [0; 200]);
        let mut sink =
            Sink { out: &mut small[..], format: LogFormat::Text, counts: Arc::default(), in_mid_line: false };
        let (queue, entries) = mpsc::channel();
        assert!(sink.write_line("too long\n").is_err());
        sink.counts.dropped.store(1, Ordering::Relaxed);
        sink.report_dropped();
        sink.out = &mut large[..];
        queue.send(Entry::Line("next\n".to_owned())).unwrap();
        drop(queue);
        sink.run(&entries);
        let text = String::from_utf8_lossy(&large);
        let lines: Vec<&str> = text.trim_end_matches('\0').lines().collect();
        assert!(
            matches!(lines[..], ["", notice, "next"] if notice.contains("WARN 1 log lines were dropped")),
            "{text}"
        );
    }
}
