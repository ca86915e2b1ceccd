//! The agent report of an abstract node.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, Gtid, IoThread, LeaseKind, ProbeFacts, Progress, ProxyState, RebuildProgress, RebuildStep,
    ServerFacts, ServerState, Task,
};

use super::copy::COPY_PARTS;
use super::{Node, Server, position, position_of};

impl Node {
    /// Builds its next report. `is_replicating` is whether its replication stream is connected.
    pub(crate) fn report(&mut self, is_replicating: bool) -> AgentReport {
        self.seq += 1;
        let primary = self.primary();
        AgentReport {
            node: self.name.clone(),
            incarnation: self.incarnation.clone(),
            server_id: self.server_id,
            boot_nonce: self.boot,
            seq: self.seq,
            promised: self.promised,
            fenced: primary.map_or(self.promised, |primary| self.promised.min(primary.epoch)),
            proxy_state: match primary {
                Some(primary) if self.proxy_open() => ProxyState::Open { epoch: primary.epoch },
                Some(primary) => ProxyState::Replicas { epoch: primary.epoch },
                None => ProxyState::Closed,
            },
            accepts_acks_from: primary.map(|primary| primary.ackable.clone()).unwrap_or_default(),
            admitted: primary.map(|primary| primary.admitted.clone()).unwrap_or_default(),
            server: match self.server {
                Server::Down => ServerState::Down { exit: None },
                _ => ServerState::Running {
                    facts: self.facts(is_replicating),
                    age: Duration::ZERO,
                },
            },
            progress: self.progress(),
            vouch: !matches!(self.server, Server::Down | Server::Broken),
            pristine: self.server != Server::Down && self.len() == 0 && !self.damaged,
            source_silence: is_replicating.then_some(Duration::ZERO),
            probes: ProbeFacts::default(),
            lease: LeaseKind::None,
            final_binlog: self.final_binlog.clone(),
            order_index: 0,
            wants_handover: self.wants_handover,
            findings: Vec::new(),
            uniform_settings: BTreeMap::new(),
            version: None,
            data_bytes: 0,
            reclaimable_bytes: 0,
            links: Vec::new(),
            clock: None,
            unreachable: [].into(),
            rebuild: self.copy.as_ref().map(|(operation, source, parts)| RebuildProgress {
                operation: operation.clone(),
                source: source.clone(),
                step: RebuildStep::Copying,
                copied: u64::from(*parts),
                total: u64::from(COPY_PARTS),
                elapsed: Duration::from_secs(1),
                error: None,
            }),
        }
    }

    fn facts(&self, is_replicating: bool) -> ServerFacts {
        let mut state: BTreeMap<u32, u64> = BTreeMap::new();
        for (txn, seq) in self.binlog.iter().zip(1..) {
            state.insert(txn.server, seq);
        }
        let binlog_state = state.into_iter().map(|(server, seq)| Gtid { domain: 0, server, seq });
        ServerFacts {
            binlog_pos: position(&self.binlog),
            binlog_state: binlog_state.collect(),
            applied: position(&self.binlog),
            received: position_of(self.held().copied(), self.len()),
            read_only: !self.writable(),
            semi_sync_primary_on: self.primary().is_some(),
            io_thread: if is_replicating { IoThread::Yes } else { IoThread::No },
            applier_running: matches!(self.server, Server::Replica { .. } | Server::Quiet) && !self.applier_stopped,
            ..ServerFacts::default()
        }
    }

    fn progress(&self) -> Progress {
        let Some(order) = &self.order else {
            return Progress::Idle;
        };
        let epoch = order.epoch;
        let busy = Progress::Busy {
            epoch,
            activity: "working".to_owned(),
        };
        match (&order.task, &self.server) {
            (Task::Revoke, Server::Quiet) => Progress::Revoked { epoch },
            (
                Task::Follow { source, .. },
                Server::Replica {
                    epoch: of,
                    source: from,
                },
            ) if *of == epoch && from == source => Progress::Following {
                epoch,
                source: source.clone(),
            },
            (Task::Freeze { .. }, Server::Primary(primary)) if primary.frozen => Progress::Frozen {
                epoch,
                position: position(&self.binlog),
            },
            (Task::Freeze { .. }, Server::Primary(primary)) if primary.freezing >= 3 => Progress::Stuck {
                epoch,
                why: "commits could not be frozen".into(),
            },
            (Task::Promote { .. }, Server::Quiet) if self.led >= epoch => Progress::Stuck {
                epoch,
                why: "restarted since it took the role".into(),
            },
            (Task::Serve { .. }, Server::Primary(primary)) if primary.epoch == epoch && primary.unlocked => {
                Progress::Serving { epoch }
            }
            (Task::Promote { .. } | Task::Serve { .. }, Server::Primary(primary)) if primary.epoch == epoch => {
                match primary.row.filter(|row| primary.acked > *row) {
                    Some(row) => Progress::Ready {
                        epoch,
                        epoch_row: Gtid {
                            domain: 0,
                            server: self.server_id,
                            seq: row as u64 + 1,
                        },
                    },
                    None => busy,
                }
            }
            _ => busy,
        }
    }
}
