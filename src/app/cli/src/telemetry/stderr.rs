//! Passes log lines and panics through the [log queue](quorate_api::log_queue), and bounds the wait for them at an exit.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::panic::{self, PanicHookInfo};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use quorate_api::log_queue::{STDERR, STDOUT};
use quorate_output::Console;

/// How long an exit or a panic waits for each stream. A process that lingers is not restarted.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Queues each write as one line. The formatter writes an event at once.
pub(super) struct Queued;

impl Write for Queued {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        STDERR.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) fn start() -> io::Result<()> {
    STDERR.start(io::stderr())?;
    panic::set_hook(Box::new(report_panic));
    Ok(())
}

/// The default hook would block on a full pipe, and a release build would then never abort.
fn report_panic(panic: &PanicHookInfo<'_>) {
    let (thread, backtrace) = (thread::current(), Backtrace::capture());
    let mut text = format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>"));
    if backtrace.status() == BacktraceStatus::Captured {
        text += &format!("stack backtrace:\n{backtrace}");
    }
    STDERR.push(text.as_bytes());
    STDERR.drain(DRAIN_TIMEOUT);
}

/// Writes the queued lines, and then the command's error. A command that logs gives up on a stalled stream.
pub(crate) fn finish(console: Console, error: Option<anyhow::Error>) {
    STDOUT.drain(DRAIN_TIMEOUT);
    STDERR.drain(DRAIN_TIMEOUT);
    let Some(error) = error.map(Arc::new) else {
        return;
    };
    if !STDERR.is_started() {
        return console.error(&error);
    }
    let ((printed, printing), shared) = (mpsc::sync_channel(1), Arc::clone(&error));
    let print = move || {
        console.error(&shared);
        printed.send(())
    };
    match thread::Builder::new().spawn(print) {
        Ok(_) => printing.recv_timeout(DRAIN_TIMEOUT).unwrap_or_default(),
        Err(_) => console.error(&error),
    }
}
