//! A model of MariaDB, based on the server facts in docs/protocol.md.
//!
//! There is one replication domain, with increasing sequence numbers. The transactions that InnoDB has committed are a
//! prefix of the binlog, because group commit preserves the order.

use std::collections::{BTreeMap, VecDeque};

use quorate_agent::machine::Probe;
use quorate_model::mariadb::{Gtid, GtidSet, IoThread, ReplicationError, ServerFacts};

use crate::kernel::Rng;
use crate::kernel::clock::Micros;

/// One transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Txn {
    pub(crate) server: u32,
    pub(crate) seq: u64,
    /// Unique in the run; distinguishes two transactions with the same GTID.
    pub(crate) uid: u64,
}

impl Txn {
    pub(crate) const fn gtid(&self) -> Gtid {
        Gtid {
            domain: 0,
            server: self.server,
            seq: self.seq,
        }
    }
}

/// The data that survives SIGKILL and a power cut.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// The binlog, which is synced before it is sent to a replica (`sync_binlog=1`).
    pub(crate) binlog: Vec<Txn>,
    /// The number of binlog transactions that InnoDB has committed; the rest are prepared.
    pub(crate) committed: usize,
    /// The number of those commits that are durable. Recovery in the replica role may roll back the rest (M7).
    pub(crate) flushed: usize,
    /// The transactions received since replication was last reset. The agent syncs them before it acknowledges or
    /// reports them.
    pub(crate) relay: Vec<Txn>,
    /// Whether it got data while outside the ack set, so that it may legitimately have transactions that no other node
    /// has.
    pub(crate) received_outside_ack_set: bool,
    /// Whether InnoDB has a commit that was truncated from the binlog. The server reports this at its next start, and
    /// needs a rebuild.
    pub(crate) has_unlogged_commit: bool,
    /// The last sequence number in the binlog for each server ID.
    last_of: BTreeMap<u32, u64>,
}

impl Disk {
    fn push(&mut self, txn: Txn) {
        debug_assert!(txn.seq > self.end());
        self.last_of.insert(txn.server, txn.seq);
        self.binlog.push(txn);
    }

    /// A backup of the running server: its committed transactions and binlog state, without relay logs.
    pub(crate) fn copy(&self) -> Self {
        let mut copy = Self {
            binlog: self.binlog.clone(),
            // A node that is being rebuilt is in no ack set.
            received_outside_ack_set: true,
            has_unlogged_commit: self.has_unlogged_commit,
            ..Self::default()
        };
        copy.truncate(self.committed);
        copy
    }

    /// The last sequence number in the binlog.
    pub(crate) fn end(&self) -> u64 {
        self.binlog.last().map_or(0, |txn| txn.seq)
    }

    /// The last sequence number received, applied or not.
    pub(crate) fn received(&self) -> u64 {
        self.relay.last().map_or(0, |txn| txn.seq).max(self.end())
    }

    /// The transaction with this sequence number, in the binlog or the relay log.
    pub(crate) fn find(&self, seq: u64) -> Option<Txn> {
        let among = |log: &[Txn]| {
            log.binary_search_by_key(&seq, |txn| txn.seq)
                .ok()
                .map(|place| log[place])
        };
        among(&self.binlog).or_else(|| among(&self.relay))
    }

    /// The transactions that were received but not applied.
    pub(crate) fn unapplied(&self) -> impl Iterator<Item = &Txn> {
        let end = self.end();
        let from = self.relay.partition_point(|txn| txn.seq <= end);
        self.relay.iter().skip(from)
    }

    /// All transactions, applied or only received, in order.
    pub(crate) fn transactions(&self) -> impl Iterator<Item = &Txn> {
        self.binlog.iter().chain(self.unapplied())
    }

    /// The last sequence number that InnoDB has committed, and that a read therefore sees.
    pub(crate) fn last_committed(&self) -> u64 {
        self.committed
            .checked_sub(1)
            .and_then(|last| self.binlog.get(last))
            .map_or(0, |txn| txn.seq)
    }

    /// The next transaction for the applier.
    pub(crate) fn next_to_apply(&self) -> Option<Txn> {
        self.unapplied().next().copied()
    }

    /// Prepares a transaction and appends it to the binlog. Preparing flushes the redo log, which makes all earlier
    /// commits durable.
    pub(crate) fn prepare(&mut self, txn: Txn) {
        self.flushed = self.committed;
        self.push(txn);
    }

    pub(crate) fn apply(&mut self, txn: Txn) {
        self.prepare(txn);
        self.committed = self.binlog.len();
    }

    /// Crash recovery in the replica role: truncates the binlog to InnoDB's commits, of which the unflushed ones may be
    /// lost (M7).
    pub(crate) fn recover(&mut self, rng: &mut Rng, power_cut: bool) {
        let kept = if rng.chance(if power_cut { 500 } else { 150 }) {
            let spread = self.committed.saturating_sub(self.flushed);
            self.flushed + rng.index(spread + 1)
        } else {
            self.committed
        };
        self.truncate(kept);
    }

    /// Restores a snapshot that has the first `kept` transactions.
    pub(crate) fn rewind(&mut self, kept: usize) {
        self.relay.clear();
        self.truncate(kept.min(self.committed));
    }

    fn truncate(&mut self, kept: usize) {
        self.binlog.truncate(kept);
        self.committed = kept;
        self.flushed = kept;
        self.last_of.clear();
        for txn in &self.binlog {
            self.last_of.insert(txn.server, txn.seq);
        }
    }

    /// Truncates the binlog after `seq`, and commits the rest as recovery in the master role does. Returns the removed
    /// transactions that InnoDB had already committed.
    pub(crate) fn keep_up_to(&mut self, seq: u64) -> Vec<Txn> {
        let kept = self.binlog.partition_point(|txn| txn.seq <= seq);
        let lost = self.binlog.get(kept..self.committed).unwrap_or_default().to_vec();
        self.has_unlogged_commit |= !lost.is_empty();
        self.truncate(kept);
        lost
    }

    /// Crash recovery in the master role, the default: commits every transaction in the binlog (M6).
    pub(crate) const fn recover_as_master(&mut self) {
        self.committed = self.binlog.len();
        self.flushed = self.committed;
    }

    pub(crate) fn position(&self, seq: u64) -> GtidSet {
        self.find(seq).map(|txn| txn.gtid()).into_iter().collect()
    }

    pub(crate) fn state(&self) -> GtidSet {
        self.last_of
            .iter()
            .map(|(&server, &seq)| Gtid { domain: 0, server, seq })
            .collect()
    }
}

/// The originator of a commit, which waits for its result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// A client's write.
    Client { client: usize, session: u64, write: u64 },
    /// A probe of the commit path, or a nudge.
    Probe { generation: u32, probe: Probe },
    /// The epoch row.
    Epoch { generation: u32, step: u64, epoch: u64 },
}

/// A freeze of commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freeze {
    No,
    /// The freeze waits for the commits that await an acknowledgement. Later commits queue behind it.
    Requested {
        generation: u32,
        step: u64,
        until: Micros,
    },
    /// The freeze is in effect.
    Active,
}

/// A running server process.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is one switch of the server")]
pub(crate) struct Server {
    pub(crate) boot: u64,
    pub(crate) answering: bool,
    pub(crate) killed: bool,
    pub(crate) read_only: bool,
    /// Whether primary-side semi-sync is enabled.
    pub(crate) armed: bool,
    pub(crate) io: IoThread,
    pub(crate) applier: bool,
    /// `Gtid_IO_Pos`: none until a stream ran in this boot.
    pub(crate) io_pos: Option<u64>,
    pub(crate) error: Option<ReplicationError>,
    pub(crate) freeze: Freeze,
    /// Commits held up by a freeze.
    pub(crate) queued: VecDeque<Waiter>,
    /// Commits in the binlog, waiting for an acknowledgement.
    pub(crate) waiting: VecDeque<(u64, Waiter)>,
    /// The sequence number of the last epoch row that was acknowledged in this boot, or zero.
    pub(crate) epoch_row: u64,
    /// Whether an epoch row awaits its acknowledgement and so holds its row lock.
    pub(crate) epoch_row_waits: bool,
    pub(crate) unprotected: u64,
}

impl Server {
    pub(crate) const fn starting(boot: u64) -> Self {
        Self {
            boot,
            answering: false,
            killed: false,
            read_only: true,
            armed: false,
            io: IoThread::No,
            applier: false,
            io_pos: None,
            error: None,
            freeze: Freeze::No,
            queued: VecDeque::new(),
            waiting: VecDeque::new(),
            epoch_row: 0,
            epoch_row_waits: false,
            unprotected: 0,
        }
    }

    /// The status that the agent's poll returns.
    pub(crate) fn facts(&self, disk: &Disk) -> ServerFacts {
        let applied = disk.position(disk.end());
        ServerFacts {
            binlog_pos: applied.clone(),
            binlog_state: disk.state(),
            received: self
                .io_pos
                .filter(|seq| *seq > disk.end())
                .map_or_else(|| applied.clone(), |seq| disk.position(seq)),
            applied,
            read_only: self.read_only,
            semi_sync_primary_on: self.armed,
            unprotected_commits: self.unprotected,
            waiting_commits: self.waiting.len() as u64,
            // No simulated replica bypasses the agent's proxy.
            semi_sync_clients: 0,
            io_thread: self.io,
            applier_running: self.applier,
            replication_error: self.error.clone(),
            local_change: disk
                .has_unlogged_commit
                .then(|| "has a commit that was cut off its binlog".to_owned()),
            ..ServerFacts::default()
        }
    }
}
