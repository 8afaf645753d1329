//! A child process that doesn't outlive us.

use std::io;
use std::process::{Command, ExitStatus};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::JoinHandle;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// What the thread that owns the child is asked to do.
enum ChildCommand {
    /// Return the exit status if the child has ended by itself.
    Poll(Sender<Option<ExitStatus>>),
}

/// A running child process. Dropping it kills the child and waits until it has ended.
///
/// The child is started by a thread that lives as long as this value, because the kernel sends the parent-death signal,
/// where there is one, when the *thread* that started the child ends.
pub struct ChildProcess {
    pid: u32,
    /// `None` once stopped; closing the channel kills the child.
    orders: Option<Sender<ChildCommand>>,
    owner: Option<JoinHandle<()>>,
}

impl ChildProcess {
    /// Starts a program. On Linux with `setpriv`, it is also killed if our process dies.
    ///
    /// # Errors
    /// The program can't be started.
    pub fn spawn(program: &str, arguments: &[String], configure: impl FnOnce(&mut Command)) -> io::Result<Self> {
        let mut command = if has_setpriv() {
            let mut command = Command::new("setpriv");
            command.args(["--pdeathsig", "KILL", program]);
            command
        } else {
            Command::new(program)
        };
        command.args(arguments);
        configure(&mut command);
        let (orders, received) = mpsc::channel();
        let (started, start) = mpsc::channel();
        let owner = std::thread::Builder::new()
            .name("server-process".to_owned())
            .spawn(move || own_child(command, &started, &received))?;
        match start.recv() {
            Ok(Ok(pid)) => Ok(Self { pid, orders: Some(orders), owner: Some(owner) }),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(io::Error::other("the thread that starts the process ended early")),
        }
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// The exit status, if the child has ended by itself.
    pub fn poll_exit_status(&self) -> Option<ExitStatus> {
        let (answer, answered) = mpsc::channel();
        self.orders.as_ref()?.send(ChildCommand::Poll(answer)).ok()?;
        answered.recv().ok().flatten()
    }

    /// Sends a signal by name, for example `STOP`.
    ///
    /// # Errors
    /// The process has ended, or there is no such signal.
    pub fn signal(&self, name: &str) -> io::Result<()> {
        let signal: Signal = format!("SIG{name}").parse()?;
        let pid = i32::try_from(self.pid).map_err(io::Error::other)?;
        Ok(kill(Pid::from_raw(pid), signal)?)
    }
}

impl Drop for ChildProcess {
    /// Kills the child (SIGKILL) and waits until it has ended, which takes a few milliseconds.
    fn drop(&mut self) {
        self.orders.take();
        if let Some(owner) = self.owner.take() {
            // A panic in the owning thread does not matter here.
            _ = owner.join();
        }
    }
}

fn own_child(mut command: Command, started: &Sender<io::Result<u32>>, orders: &Receiver<ChildCommand>) {
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            _ = started.send(Err(error));
            return;
        }
    };
    if started.send(Ok(child.id())).is_ok() {
        while let Ok(ChildCommand::Poll(answer)) = orders.recv() {
            _ = answer.send(child.try_wait().ok().flatten());
        }
    }
    // Both only fail if the child has already ended.
    _ = child.kill();
    _ = child.wait();
}

fn has_setpriv() -> bool {
    Command::new("setpriv").arg("--version").output().is_ok_and(|output| output.status.success())
}
