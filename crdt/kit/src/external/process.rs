//! [`Process`]: a program under test, and the guarantee that none outlives this one.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// How often a silent process is checked for having ended.
const POLL: Duration = Duration::from_millis(20);
/// How often a process that has closed its output, or whose input was closed, is checked before it is killed.
const GRACE_POLLS: u32 = 25;
/// How much output is read at a time, and how many such chunks may wait.
const CHUNK_BYTES: usize = 64 << 10;
const CHUNKS: usize = 16;
/// The exit status after Ctrl-C.
const INTERRUPTED: i32 = 130;

/// All running processes, by their ids.
static CHILDREN: Mutex<BTreeMap<u32, Child>> = Mutex::new(BTreeMap::new());
/// Set by [`exit`], which never releases [`CHILDREN`].
static IS_EXITING: AtomicBool = AtomicBool::new(false);

fn children() -> MutexGuard<'static, BTreeMap<u32, Child>> {
    CHILDREN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A child process. Dropping it ends the process, and on Unix all those that it has started.
pub(super) struct Process {
    id: u32,
    input: Option<mpsc::Sender<Vec<u8>>>,
    output: mpsc::Receiver<Vec<u8>>,
}

/// Why a process has no more output.
pub(super) enum Silence {
    Exited(ExitStatus),
    ClosedOutput,
    TimedOut,
}

impl Process {
    /// Starts a program, which shares this one's standard error.
    pub(super) fn start(program: &str, args: &[String]) -> io::Result<Self> {
        let mut command = Command::new(program);
        command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped());
        // Python would otherwise order its sets differently in each process, and replays would not repeat.
        command.env("PYTHONHASHSEED", std::env::var_os("PYTHONHASHSEED").unwrap_or("0".into()));
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let mut children = children();
        let mut child = command.spawn()?;
        let (id, pipes) = (child.id(), child.stdin.take().zip(child.stdout.take()));
        children.insert(id, child);
        drop(children);

        // Each pipe has a thread, so that neither a full nor a silent one can block the caller.
        let ((input, to_write), (read, output)) = (mpsc::channel::<Vec<u8>>(), mpsc::sync_channel(CHUNKS));
        let process = Process { id, input: Some(input), output };
        let (mut stdin, mut stdout) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        thread::Builder::new()
            .spawn(move || to_write.iter().try_for_each(|bytes| stdin.write_all(&bytes)))?;
        thread::Builder::new().spawn(move || {
            let mut chunk = vec![0; CHUNK_BYTES];
            while let Ok(len @ 1..) = stdout.read(&mut chunk)
                && read.send(chunk[..len].to_vec()).is_ok()
            {}
        })?;
        Ok(process)
    }

    /// Queues input. If the process no longer reads it, [`read`](Self::read) reports why.
    pub(super) fn write(&self, bytes: Vec<u8>) {
        if let Some(input) = &self.input {
            let _ = input.send(bytes);
        }
    }

    /// Waits for more output.
    pub(super) fn read(&self, timeout: Duration) -> Result<Vec<u8>, Silence> {
        for _ in 0..timeout.as_millis().div_ceil(POLL.as_millis()) {
            // A process that it has started can keep the pipe open after it has ended. Its last words are read first.
            match self.output.recv_timeout(POLL) {
                Ok(bytes) => return Ok(bytes),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(self.wait_briefly().map_or(Silence::ClosedOutput, Silence::Exited));
                }
                Err(RecvTimeoutError::Timeout) => {
                    if let Some(status) = self.status() {
                        return self.output.recv_timeout(POLL).map_err(|_| Silence::Exited(status));
                    }
                }
            }
        }
        Err(Silence::TimedOut)
    }

    fn status(&self) -> Option<ExitStatus> {
        children().get_mut(&self.id)?.try_wait().ok()?
    }

    fn wait_briefly(&self) -> Option<ExitStatus> {
        (0..GRACE_POLLS).take_while(|_| children().contains_key(&self.id)).find_map(|_| {
            self.status().or_else(|| {
                thread::sleep(POLL);
                None
            })
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Exiting drops the thread-local values of the thread that holds the lock.
        if IS_EXITING.load(Ordering::Relaxed) {
            return;
        }
        self.input = None;
        self.wait_briefly();
        children().remove(&self.id).into_iter().for_each(kill);
    }
}

fn kill(mut child: Child) {
    #[cfg(unix)]
    {
        use rustix::process::{Pid, Signal, kill_process_group};
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    }
    let _ = child.kill();
    let _ = child.wait();
}

/// Kills all processes that are still running.
pub(super) fn end_all() {
    std::mem::take(&mut *children()).into_values().for_each(kill);
}

/// Kills all processes, prints an error, and exits.
pub(super) fn abort(error: &str) -> ! {
    exit(2, Some(error))
}

/// The processes are in groups of their own, which Ctrl-C does not reach.
pub(super) fn end_on_signal() {
    if let Err(error) = ctrlc::set_handler(|| exit(INTERRUPTED, None)) {
        abort(&format!("cannot handle signals: {error}"));
    }
}

fn exit(status: i32, error: Option<&str>) -> ! {
    // The lock is kept, so that other threads can neither start a process nor report the end of theirs.
    let mut children = children();
    IS_EXITING.store(true, Ordering::Relaxed);
    std::mem::take(&mut *children).into_values().for_each(kill);
    if let Some(error) = error {
        let _ = writeln!(io::stderr(), "crdt-fuzz: {error}");
    }
    std::process::exit(status)
}
