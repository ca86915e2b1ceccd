//! PID 1 of a MariaDB agent's container.
//!
//! PID 1 inherits every orphan and must reap it. A process that does so also takes the exit status of its own children,
//! such as `mariadb-backup`, from the code that waits for them. So PID 1 does nothing else, and the agent is its child.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::{env, io};

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

/// As in a shell, the exit code for a signal is this plus its number.
const SIGNAL_CODE_BASE: i32 = 128;

/// Returns at once unless this process is PID 1. Otherwise runs the program again as a child, forwards signals to it,
/// reaps orphans, and exits with the child's code. Call it before starting a runtime.
///
/// # Errors
/// The child cannot be started or waited for.
#[expect(
    clippy::exit,
    clippy::disallowed_methods,
    reason = "the child has printed its own error, and only its code is left to pass on"
)]
pub fn act_as_init_if_pid_1() -> io::Result<()> {
    if getpid().is_init() {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        std::process::exit(runtime.block_on(run_child())?);
    }
    Ok(())
}

async fn run_child() -> io::Result<i32> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hang_up = signal(SignalKind::hangup())?;
    let mut exited = signal(SignalKind::child())?;
    let mut command = Command::new(env::current_exe()?);
    // In this process group, Ctrl-C would reach the agent twice, and a second request to stop skips the switchover.
    let agent = Pid::from_child(&command.args(env::args_os().skip(1)).process_group(0).spawn()?);
    loop {
        let received = tokio::select! {
            _ = terminate.recv() => Signal::TERM,
            _ = interrupt.recv() => Signal::INT,
            _ = hang_up.recv() => Signal::HUP,
            _ = exited.recv() => match reap(agent)? {
                Some(code) => return Ok(code),
                None => continue,
            },
        };
        kill_process(agent, received)?;
    }
}

/// Reaps every process that has exited. Returns the agent's exit code if it is among them.
fn reap(agent: Pid) -> io::Result<Option<i32>> {
    while let Some((pid, status)) = wait(WaitOptions::NOHANG)? {
        if pid == agent {
            let by_signal = status.terminating_signal().map(|number| SIGNAL_CODE_BASE + number);
            return Ok(status.exit_status().or(by_signal));
        }
    }
    Ok(None)
}
