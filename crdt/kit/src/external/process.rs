//! [`Process`]: a program under test. No process that is started here, and no [`Scratch`] folder, outlives this program.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use tempfile::TempDir;

/// How often a silent process is checked for having ended.
const POLL: Duration = Duration::from_millis(20);
/// How often a process that has closed its output, or whose input was closed, is checked before it is killed.
const GRACE_POLLS: u32 = 25;
/// How much output is read at a time, and how many such chunks may wait.
const CHUNK_BYTES: usize = 64 << 10;
const CHUNKS: usize = 16;
/// What a pipe holds on every system.
const PIPE_BYTES: usize = 4 << 10;
/// The exit status after Ctrl-C.
const INTERRUPTED: i32 = 130;

/// All running processes, by their ids.
static CHILDREN: Mutex<BTreeMap<u32, Child>> = Mutex::new(BTreeMap::new());
/// Set by [`exit`], which never releases [`CHILDREN`].
static IS_EXITING: AtomicBool = AtomicBool::new(false);
/// Live systems run one at a time, so there is at most one folder.
static SCRATCH: Mutex<Option<TempDir>> = Mutex::new(None);

fn scratch() -> MutexGuard<'static, Option<TempDir>> {
    SCRATCH.lock().unwrap_or_else(PoisonError::into_inner)
}

fn children() -> MutexGuard<'static, BTreeMap<u32, Child>> {
    CHILDREN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A child process. Dropping it kills the process, and on Unix its process group.
pub(super) struct Group(u32);

impl Group {
    pub(super) fn start(command: &mut Command) -> io::Result<Self> {
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(command, 0);
        let mut children = children();
        let child = command.spawn()?;
        let group = Group(child.id());
        children.insert(child.id(), child);
        Ok(group)
    }

    /// Returns the exit status, if the process has ended.
    pub(super) fn status(&self) -> Option<ExitStatus> {
        children().get_mut(&self.0)?.try_wait().ok()?
    }

    fn kill(&self) {
        // Exiting drops the thread-local values of the thread that holds the lock.
        if !IS_EXITING.load(Ordering::Relaxed) {
            children().remove(&self.0).into_iter().for_each(kill);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The temporary folder of a live system. Dropping it kills every process that is left, and then removes it.
pub(super) struct Scratch(PathBuf);

impl Scratch {
    pub(super) fn create() -> io::Result<Self> {
        let mut scratch = scratch();
        let mut builder = tempfile::Builder::new();
        // The logs of the programs under test may have their secrets.
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let folder = scratch.insert(builder.prefix("crdt-fuzz-").tempdir()?);
        Ok(Scratch(folder.path().to_owned()))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        end_all();
    }
}

/// A child process that exchanges bytes with this one.
pub(super) struct Process {
    group: Group,
    /// The pipe, and the thread that writes to it.
    input: Option<(Arc<ChildStdin>, mpsc::Sender<Vec<u8>>)>,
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
        let group = Group::start(&mut command)?;
        let pipes =
            children().get_mut(&group.0).and_then(|child| child.stdin.take().zip(child.stdout.take()));

        // Each pipe has a thread, so that neither a full nor a silent one can block the caller.
        let ((input, to_write), (read, output)) = (mpsc::channel::<Vec<u8>>(), mpsc::sync_channel(CHUNKS));
        let (stdin, mut stdout) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let stdin = Arc::new(stdin);
        let process = Process { group, input: Some((Arc::clone(&stdin), input)), output };
        thread::Builder::new()
            .spawn(move || to_write.iter().try_for_each(|bytes| stdin.as_ref().write_all(&bytes)))?;
        thread::Builder::new().spawn(move || {
            let mut chunk = vec![0; CHUNK_BYTES];
            while let Ok(len @ 1..) = stdout.read(&mut chunk)
                && read.send(chunk[..len].to_vec()).is_ok()
            {}
        })?;
        Ok(process)
    }

    /// Sends input, once the process has answered all earlier input. If it no longer reads, [`read`](Self::read) reports why.
    pub(super) fn write(&self, bytes: Vec<u8>) {
        let Some((pipe, writer)) = &self.input else { return };
        // A little input cannot fill the empty pipe, and waking the thread would cost more than the write.
        if bytes.len() <= PIPE_BYTES {
            let _ = pipe.as_ref().write_all(&bytes);
        } else {
            let _ = writer.send(bytes);
        }
    }

    /// Waits for more output.
    pub(super) fn read(&self, timeout: Duration) -> Result<Vec<u8>, Silence> {
        for _ in 0..timeout.as_millis().div_ceil(POLL.as_millis()) {
            // A process that it has started can keep the pipe open after it has ended. Its remaining output is read first.
            match self.output.recv_timeout(POLL) {
                Ok(bytes) => return Ok(bytes),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(self.wait_briefly().map_or(Silence::ClosedOutput, Silence::Exited));
                }
                Err(RecvTimeoutError::Timeout) => {
                    if let Some(status) = self.group.status() {
                        return self.output.recv_timeout(POLL).map_err(|_| Silence::Exited(status));
                    }
                }
            }
        }
        Err(Silence::TimedOut)
    }

    pub(super) fn kill(&self) {
        self.group.kill();
    }

    fn wait_briefly(&self) -> Option<ExitStatus> {
        (0..GRACE_POLLS).take_while(|_| children().contains_key(&self.group.0)).find_map(|_| {
            self.group.status().or_else(|| {
                thread::sleep(POLL);
                None
            })
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if !IS_EXITING.load(Ordering::Relaxed) {
            self.input = None;
            self.wait_briefly();
        }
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

/// Kills all processes that are still running, and removes the scratch folder.
pub(super) fn end_all() {
    clean_up(&mut children());
}

fn clean_up(children: &mut BTreeMap<u32, Child>) {
    std::mem::take(children).into_values().for_each(kill);
    #[cfg(target_os = "linux")]
    kill_orphans();
    scratch().take();
}

/// Kills the processes that have left their groups. Linux hands them to this one when their parents end.
#[cfg(target_os = "linux")]
fn kill_orphans() {
    use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
    let orphan = |entry: std::fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let status = std::fs::read(entry.path().join("status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
        (parent.trim().parse() == Ok(std::process::id())).then_some(pid)
    };
    // Each round can make orphans of the next generation.
    loop {
        let orphans = std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(orphan);
        let end = |pid: &Pid| {
            kill_process(*pid, Signal::KILL).is_ok() && waitpid(Some(*pid), WaitOptions::empty()).is_ok()
        };
        if orphans.filter(end).count() == 0 {
            return;
        }
    }
}

/// Kills all processes, prints an error, and exits.
pub(super) fn abort(error: &str) -> ! {
    exit(2, Some(error))
}

/// Must be called before the first process starts.
pub(super) fn supervise() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
    // The processes are in groups of their own, which Ctrl-C does not reach.
    if let Err(error) = ctrlc::set_handler(|| exit(INTERRUPTED, None)) {
        abort(&format!("cannot handle signals: {error}"));
    }
}

/// Ends this program when its standard input closes. That happens however the test that has started it ends.
pub(super) fn exit_with_stdin() {
    let watch = || {
        // An error means the same as the end.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        exit(INTERRUPTED, None)
    };
    if let Err(error) = thread::Builder::new().spawn(watch) {
        abort(&format!("cannot watch standard input: {error}"));
    }
}

fn exit(status: i32, error: Option<&str>) -> ! {
    // The lock is kept, so that other threads can neither start a process nor report the end of theirs.
    let mut children = children();
    IS_EXITING.store(true, Ordering::Relaxed);
    clean_up(&mut children);
    if let Some(error) = error {
        let _ = writeln!(io::stderr(), "crdt-fuzz: {error}");
    }
    std::process::exit(status)
}
