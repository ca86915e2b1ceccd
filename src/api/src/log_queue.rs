//! Bounded queues in front of standard error and standard output, so that a stalled reader blocks no role.
//!
//! One thread per stream writes the lines. A full queue drops its oldest lines, because the last ones before an exit
//! matter most. Dropped lines are counted in [`metrics`], and logged when the stream accepts a write again.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{mem, thread};

/// The capacity of a queue. Its thread holds at most as much again.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// A longer line of a child process is relayed in pieces.
const LINE_BYTES_MAX: u64 = 64 << 10;

/// The queue of standard error.
pub static STDERR: LogQueue = LogQueue::new();
/// The queue of standard output, to which only the servers of agents write.
pub static STDOUT: LogQueue = LogQueue::new();

/// The lines that wait for one stream.
#[derive(Debug)]
pub struct LogQueue {
    state: Mutex<State>,
    queued: Condvar,
    progressed: Condvar,
}

#[derive(Debug)]
struct State {
    lines: VecDeque<Box<[u8]>>,
    bytes: usize,
    dropped: u64,
    is_started: bool,
    is_writing: bool,
    /// The relayed pipes that are still open.
    relays: usize,
}

impl LogQueue {
    const fn new() -> Self {
        Self {
            state: Mutex::new(State {
                lines: VecDeque::new(),
                bytes: 0,
                dropped: 0,
                is_started: false,
                is_writing: false,
                relays: 0,
            }),
            queued: Condvar::new(),
            progressed: Condvar::new(),
        }
    }

    /// Starts the thread that writes to `stream`, unless it is running.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn start(&'static self, stream: impl Write + Send + 'static) -> io::Result<()> {
        let mut state = self.lock();
        if !state.is_started {
            let writer = thread::Builder::new().name("log".to_owned());
            writer.spawn(move || self.write_to(stream))?;
            state.is_started = true;
        }
        Ok(())
    }

    /// Whether [`start`](Self::start) has succeeded.
    pub fn is_started(&self) -> bool {
        self.lock().is_started
    }

    /// Queues a line, which includes its newline. Never waits for the stream.
    pub fn push(&self, line: &[u8]) {
        let mut state = self.lock();
        state.bytes += line.len();
        while state.bytes > QUEUE_BYTES_MAX
            && let Some(oldest) = state.lines.pop_front()
        {
            state.bytes -= oldest.len();
            state.dropped += 1;
        }
        state.lines.push_back(line.into());
        drop(state);
        self.queued.notify_one();
    }

    /// Queues the lines of a child's pipe, on a thread that ends when the pipe is closed.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn relay(&'static self, pipe: impl Read + Send + 'static) -> io::Result<()> {
        let copy = move || {
            let (mut pipe, mut line) = (BufReader::new(pipe), Vec::new());
            while let Ok(1..) = pipe.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line) {
                self.push(&line);
                line.clear();
            }
            self.lock().relays -= 1;
            self.progressed.notify_all();
        };
        let mut state = self.lock();
        thread::Builder::new().name("log-relay".to_owned()).spawn(copy)?;
        state.relays += 1;
        Ok(())
    }

    /// Waits until the relayed pipes are closed and every line is written. Returns false after `timeout`.
    pub fn drain(&self, timeout: Duration) -> bool {
        let is_busy = |state: &mut State| state.relays > 0 || state.is_writing || !state.lines.is_empty();
        let waited = self.progressed.wait_timeout_while(self.lock(), timeout, is_busy);
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }

    fn write_to(&self, mut stream: impl Write) {
        let mut reported = 0;
        loop {
            let (lines, mut dropped) = self.next_batch();
            for line in lines {
                // One write per line keeps it whole in a pipe that other processes share.
                if stream.write_all(&line).and_then(|()| stream.flush()).is_err() {
                    self.lock().dropped += 1;
                    dropped += 1;
                } else if dropped > reported {
                    let lines = dropped - mem::replace(&mut reported, dropped);
                    tracing::warn!(lines, "log lines were dropped because the output did not accept them");
                }
            }
        }
    }

    /// Waits for lines, and returns them with the number dropped so far.
    fn next_batch(&self) -> (VecDeque<Box<[u8]>>, u64) {
        let mut state = self.lock();
        state.is_writing = false;
        self.progressed.notify_all();
        let waited = self.queued.wait_while(state, |state| state.lines.is_empty());
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        (state.is_writing, state.bytes) = (true, 0);
        (mem::take(&mut state.lines), state.dropped)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The count of dropped lines in the Prometheus text format. Every role appends it to its metrics.
#[must_use]
pub fn metrics() -> String {
    const NAME: &str = "quorate_log_lines_dropped_total";
    const HELP: &str = "Log lines that standard error or standard output did not accept in time.";
    let dropped: u64 = [&STDERR, &STDOUT].iter().map(|queue| queue.lock().dropped).sum();
    format!("# HELP {NAME} {HELP}\n# TYPE {NAME} counter\n{NAME} {dropped}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[test]
    fn a_stalled_reader_loses_the_oldest_lines_and_blocks_no_writer() {
        static QUEUE: LogQueue = LogQueue::new();
        const LINES: u64 = 40_000;
        let (reader, writer) = io::pipe().unwrap();
        QUEUE.start(writer).unwrap();
        for number in 1..=LINES {
            QUEUE.push(format!("{number:099}\n").as_bytes());
        }
        assert!(QUEUE.lock().bytes <= QUEUE_BYTES_MAX);
        assert!(!QUEUE.drain(Duration::from_millis(10)));

        let dropped = QUEUE.lock().dropped;
        assert!(dropped > 0);
        let lines = BufReader::new(reader).lines().take((LINES - dropped) as usize);
        let numbers: Vec<u64> = lines.map(|line| line.unwrap().parse().unwrap()).collect();
        assert!(numbers.is_sorted() && numbers.last() == Some(&LINES));
        assert!(QUEUE.drain(TIMEOUT));
    }

    #[test]
    fn lines_for_a_closed_stream_are_counted() {
        static QUEUE: LogQueue = LogQueue::new();
        QUEUE.start(io::Cursor::new([0; 0])).unwrap();
        QUEUE.push(b"one\n");
        QUEUE.push(b"two\n");
        assert!(QUEUE.drain(TIMEOUT));
        assert_eq!(QUEUE.lock().dropped, 2);
    }

    #[test]
    fn draining_waits_for_the_last_output_of_a_child() {
        static QUEUE: LogQueue = LogQueue::new();
        let ((mut reader, writer), (relayed, mut child)) = (io::pipe().unwrap(), io::pipe().unwrap());
        QUEUE.start(writer).unwrap();
        QUEUE.relay(relayed).unwrap();
        child.write_all(b"one\ntwo").unwrap();
        assert!(!QUEUE.drain(Duration::from_millis(10)));
        drop(child);
        assert!(QUEUE.drain(TIMEOUT));
        let mut text = [0; 7];
        reader.read_exact(&mut text).unwrap();
        assert_eq!(&text, b"one\ntwo");
    }
}
