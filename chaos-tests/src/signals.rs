//! Signals that have taken effect when the call returns.

use std::fs;

use anyhow::Result;
use rustix::process::{Pid, Signal, kill_process};

use crate::wait::until;

/// Sends a signal, and after `SIGSTOP` waits until the process stands still.
///
/// The kernel hands `SIGSTOP` to one thread. On a busy machine the others answer requests until that one has its turn.
///
/// # Errors
/// If there is no such process, or it does not stop.
pub fn send_signal(pid: Pid, signal: Signal) -> Result<()> {
    kill_process(pid, signal)?;
    until("a frozen process", || Ok(signal != Signal::STOP || !runs(pid)))
}

fn runs(pid: Pid) -> bool {
    let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).unwrap_or_default();
    stat.rsplit_once(") ")
        .is_some_and(|(_, state)| state.starts_with(['R', 'S', 'D']))
}
