//! Builds the agent's report to the supervisors and decides when to send it.

use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, LeaseKind, ProbeFacts, Progress, RebuildProgress, ServerFacts, ServerState, Task,
};
use quorate_model::{Epoch, Moment};

use super::server::{Role, Server};
use super::{Effect, Machine, Settings, Step};

/// The last report and the reasons to send the next one early.
#[derive(Debug, Default)]
pub(super) struct Reports {
    seq: u64,
    at: Moment,
    last: Option<Box<AgentReport>>,
    /// The next report is sent immediately, even if nothing changed.
    send_now: bool,
    /// Positions changed within `report_min_interval` of the last report and have not been sent yet.
    positions_changed: bool,
}

impl Reports {
    /// The next report goes out at once.
    pub(super) const fn send_now(&mut self) {
        self.send_now = true;
    }

    pub(super) fn due(&self, settings: &Settings) -> Moment {
        self.at.after(if self.positions_changed {
            settings.report_min_interval
        } else {
            settings.report_every
        })
    }
}

impl Machine {
    /// Sends a report immediately after a state change, after `report_min_interval` if only positions changed, and otherwise
    /// every `report_every`.
    pub(super) fn report_if_due(&mut self) {
        let mut report = self.report();
        let since = self.now.since(self.reports.at);
        let last = self.reports.last.as_ref();
        let positions_changed = last.is_some_and(|last| positions(last) != positions(&report));
        let due = last.is_none_or(|last| {
            self.reports.send_now
                || since >= self.settings.report_every
                || stable_fields(last) != stable_fields(&report)
                || (positions_changed && since >= self.settings.report_min_interval)
        });
        self.reports.positions_changed = positions_changed && !due;
        if !due {
            return;
        }
        self.reports.send_now = false;
        self.reports.seq = self.reports.seq.saturating_add(1);
        self.reports.at = self.now;
        report.seq = self.reports.seq;
        self.lease.sent(report.seq, self.now);
        let report = Box::new(report);
        self.reports.last = Some(report.clone());
        self.effects.push(Effect::Report(report));
    }

    fn report(&self) -> AgentReport {
        let up = self.up();
        let policy = self.proxy();
        let lease = self
            .serving_epoch()
            .map_or(LeaseKind::None, |epoch| self.current_lease_kind(epoch));
        AgentReport {
            node: self.identity.node.clone(),
            incarnation: self.identity.incarnation.clone(),
            server_id: self.identity.server_id,
            boot_nonce: self.durable.boot,
            seq: 0,
            promised: self.durable.promised,
            fenced: self.fenced(),
            proxy_state: policy.state,
            accepts_acks_from: self.reported_ack_set(),
            admitted: policy.admitted.clone(),
            server: self.server_state(),
            order_index: self.order.as_ref().map_or(0, |order| order.index),
            progress: self.progress(),
            vouch: up.is_some_and(|up| !matches!(up.role, Role::AtBootGate)),
            pristine: up.is_some_and(|up| has_no_transactions(&up.observation)),
            source_silence: self
                .stream_last_byte_at
                .map(|last_byte| self.now.since(last_byte.max(self.last_received_at))),
            probes: self.probes.report(self.now),
            lease,
            final_binlog: self.final_binlog.clone(),
            wants_handover: self.stop_deadline.is_some(),
            findings: self.all_findings(),
            version: self.version,
            uniform_settings: self.shared_settings.clone(),
            data_bytes: self.data_bytes,
            reclaimable_bytes: self.reclaimable_bytes,
            links: Vec::new(),
            clock: None,
            // The effect executor fills this in; the state machine does not use it.
            unreachable: [].into(),
            rebuild: self.rebuild_progress(),
        }
    }

    /// The highest epoch for which this node is fenced. A primary role ends only with its process, so a killed primary
    /// counts until it is reaped.
    fn fenced(&self) -> Epoch {
        let promised = self.durable.promised;
        match &self.server {
            Server::Up(up) => match &up.role {
                Role::Primary(primary) => promised.min(primary.epoch),
                Role::AtBootGate | Role::Detached | Role::Replica { .. } => promised,
            },
            Server::Down(_) | Server::Starting { .. } => promised,
        }
    }

    fn server_state(&self) -> ServerState {
        match &self.server {
            Server::Down(down) => ServerState::Down {
                exit: down.exit.clone(),
            },
            Server::Starting { .. } => ServerState::Starting,
            Server::Up(up) => {
                let mut observation = up.observation.clone();
                // The observation may predate an attempt to disable protection.
                observation.semi_sync_primary_on &= self
                    .primary()
                    .is_none_or(|primary| !primary.semi_sync_armed || primary.protected);
                ServerState::Running {
                    facts: observation,
                    age: self.now.since(up.observed_at),
                }
            }
        }
    }

    fn progress(&self) -> Progress {
        let Some(order) = &self.order else {
            return Progress::Idle;
        };
        let epoch = order.epoch;
        if self.durable.promised < epoch {
            let activity = "persisting the promised epoch".to_owned();
            return Progress::Busy { epoch, activity };
        }
        match (&order.task, self.role()) {
            (Task::Revoke, Some(Role::Detached)) if !self.has_unexpired_failsafe_grant() => {
                return Progress::Revoked { epoch };
            }
            (Task::Freeze { .. }, Some(Role::Primary(primary))) => {
                if let Some(position) = primary.frozen.clone() {
                    return Progress::Frozen { epoch, position };
                }
            }
            (
                Task::Follow { source, .. },
                Some(Role::Replica {
                    epoch: of,
                    source: from,
                    attached: Some(_),
                }),
            ) if *of == epoch && from == source && self.stuck_reason.is_none() => {
                let source = source.clone();
                return Progress::Following { epoch, source };
            }
            (Task::Serve { .. }, Some(Role::Primary(primary)))
                if primary.epoch == epoch && primary.epoch_row.is_some() && primary.writes_allowed =>
            {
                return Progress::Serving { epoch };
            }
            (Task::Promote { .. } | Task::Serve { .. }, Some(Role::Primary(primary))) if primary.epoch == epoch => {
                if let Some(epoch_row) = primary.epoch_row {
                    return Progress::Ready { epoch, epoch_row };
                }
            }
            (Task::Rebuild { .. }, _) => {
                if let Some(progress) = self.rebuild_stage(epoch) {
                    return progress;
                }
            }
            _ => {}
        }
        match &self.stuck_reason {
            Some(why) => Progress::Stuck {
                epoch,
                why: why.clone(),
            },
            None => Progress::Busy {
                epoch,
                activity: self.activity().to_owned(),
            },
        }
    }

    fn activity(&self) -> &'static str {
        match (&self.server, &self.step) {
            (Server::Down(_), _) => "about to start the server",
            (Server::Starting { .. }, _) => "starting the server",
            (Server::Up(up), _) if up.killed => "killing the server",
            (Server::Up(_), Some(pending)) => match &pending.step {
                Step::Salvage => "applying the previous run's relay log",
                Step::StopReceiving => "stopping the replica I/O thread",
                Step::DrainRelayLog { .. } => "applying the relay log",
                Step::Attach { .. } => "attaching to the primary",
                Step::ArmSemiSync => "switching semi-sync on",
                Step::WriteEpoch { .. } => "waiting for the epoch row to be acknowledged",
                Step::SetProtection { on: true } => "enabling semi-sync",
                Step::SetProtection { on: false } => "disabling semi-sync",
                Step::AllowWrites => "allowing writes",
                Step::Freeze { .. } => "freezing commits",
                Step::Unfreeze => "ending the freeze",
            },
            (Server::Up(_), None) if self.has_unexpired_failsafe_grant() => "waiting for a failsafe lease to expire",
            (Server::Up(_), None) => "between two steps",
        }
    }
}

fn has_no_transactions(observation: &ServerFacts) -> bool {
    observation.binlog_state.is_empty() && observation.applied.is_empty() && observation.received.is_empty()
}

/// The report without its continuously changing fields, for detecting state changes.
fn stable_fields(report: &AgentReport) -> AgentReport {
    let flag = |span: Duration| if span.is_zero() { Duration::ZERO } else { Duration::MAX };
    AgentReport {
        seq: 0,
        server: match &report.server {
            ServerState::Running { facts, .. } => ServerState::Running {
                facts: ServerFacts {
                    read_only: facts.read_only,
                    semi_sync_primary_on: facts.semi_sync_primary_on,
                    unprotected_commits: facts.unprotected_commits,
                    io_thread: facts.io_thread,
                    applier_running: facts.applier_running,
                    replication_error: facts.replication_error.clone(),
                    local_change: facts.local_change.clone(),
                    apply_failure: facts.apply_failure.clone(),
                    ..ServerFacts::default()
                },
                age: Duration::ZERO,
            },
            ServerState::Down { exit } => ServerState::Down { exit: exit.clone() },
            ServerState::Starting => ServerState::Starting,
        },
        source_silence: report.source_silence.map(|_| Duration::ZERO),
        probes: ProbeFacts {
            disk_stalled: flag(report.probes.disk_stalled),
            commit_stuck: flag(report.probes.commit_stuck),
            space: None,
        },
        rebuild: report.rebuild.clone().map(|rebuild| RebuildProgress {
            copied: 0,
            elapsed: Duration::ZERO,
            ..rebuild
        }),
        ..report.clone()
    }
}

fn positions(report: &AgentReport) -> Option<(&quorate_model::mariadb::GtidSet, &quorate_model::mariadb::GtidSet)> {
    match &report.server {
        ServerState::Running { facts, .. } => Some((&facts.received, &facts.binlog_pos)),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}
