//! Simulated server processes: their start behind the boot gate, their crashes, and the steps that the agent executes
//! on them.

use std::time::Duration;

use quorate_agent::machine::{BinlogRecovery, DiskStatus, Event, Probe, Step, StepResult};
use quorate_model::Epoch;
use quorate_model::mariadb::IoThread;

use crate::mariadb::event::{ServerExit, SimEvent};
use crate::mariadb::nodes::database::{Freeze, Server, Txn, Waiter};
use crate::mariadb::sabotage::Sabotage;
use crate::mariadb::world::World;

impl World {
    pub(crate) fn start_server(&mut self, at: usize, boot: u64, binlog: BinlogRecovery) {
        if let Some(server) = &self.nodes[at].server {
            let old = server.boot;
            self.breach("shell", format!("m{} starts boot {boot} while boot {old} runs", at + 1));
            return;
        }
        self.trace
            .log(self.now, || format!("m{}: server starts, boot {boot}", at + 1));
        self.nodes[at].server = Some(Server::starting(boot));
        self.nodes[at].frozen = false;
        self.nodes[at].binlog = binlog;
        let wait = self.rng.range(30_000, 600_000);
        // One start in a hundred fails.
        if self.rng.chance(10) {
            self.after(
                wait,
                SimEvent::ServerDies {
                    node: at,
                    boot,
                    exit: ServerExit::FailedStart,
                },
            );
        } else {
            self.after(wait, SimEvent::ServerUp { node: at, boot });
        }
    }

    /// Completes crash recovery. The server then responds, behind the boot gate.
    pub(crate) fn server_up(&mut self, at: usize, boot: u64) {
        let stalled = self.nodes[at].stalled_until;
        let Some(server) = self.nodes[at].server.as_ref().filter(|server| server.boot == boot) else {
            return;
        };
        if server.killed || server.answering {
            return;
        }
        if stalled > self.now {
            self.at(stalled + 1_000, SimEvent::ServerUp { node: at, boot });
            return;
        }
        if self.nodes[at].frozen {
            self.nodes[at]
                .server_backlog
                .push(SimEvent::ServerUp { node: at, boot });
            return;
        }
        let power_cut = std::mem::take(&mut self.nodes[at].power_cut);
        if self.sabotage == Some(Sabotage::BootAsMaster) {
            self.nodes[at].disk.recover_as_master();
        } else {
            self.recover(at, power_cut);
        }
        if let Some(server) = &mut self.nodes[at].server {
            server.answering = true;
        }
        let node = &self.nodes[at];
        let (generation, received, end) = (node.agent.generation, node.disk.received(), node.disk.end());
        self.trace.log(self.now, || {
            format!(
                "m{}: server up, boot {boot}, binlog ends at {end}, relay at {received}",
                at + 1
            )
        });
        self.check_boot(at);
        let Some(server) = &self.nodes[at].server else { return };
        let facts = server.facts(&self.nodes[at].disk);
        self.deliver_to_agent_if_current(
            at,
            generation,
            Event::ServerUp {
                boot,
                observation: facts,
            },
        );
    }

    fn recover(&mut self, at: usize, power_cut: bool) {
        let binlog = std::mem::replace(&mut self.nodes[at].binlog, BinlogRecovery::Truncated);
        let disk = &mut self.nodes[at].disk;
        match binlog {
            BinlogRecovery::Truncated => disk.recover(&mut self.rng, power_cut),
            BinlogRecovery::Kept => disk.recover_as_master(),
            BinlogRecovery::KeptUpTo(end) => {
                let end = end.seq(0).unwrap_or(0);
                let lost = disk.keep_up_to(end);
                // An epoch that never opened has only its epoch row and no client write, so truncating it loses
                // nothing.
                let opened = |seq| {
                    self.truth
                        .openings
                        .iter()
                        .any(|opening| opening.epoch == Epoch::of_seq(seq))
                };
                if let Some(lost) = lost.iter().map(Txn::gtid).find(|lost| opened(lost.seq)) {
                    self.breach(
                        "tail",
                        format!("m{} has committed {lost} and keeps its binlog up to {end}", at + 1),
                    );
                }
            }
        }
    }

    /// Sends SIGKILL. The process exits within milliseconds, unless a stalled disk blocks it in the kernel.
    pub(crate) fn kill_server(&mut self, at: usize, boot: u64) {
        let Some(server) = self.nodes[at].server.as_mut().filter(|server| server.boot == boot) else {
            return;
        };
        server.killed = true;
        let stalled = self.nodes[at].stalled_until.saturating_sub(self.now);
        let wait = stalled + self.rng.range(500, 8_000);
        self.after(
            wait,
            SimEvent::ServerDies {
                node: at,
                boot,
                exit: ServerExit::Killed,
            },
        );
    }

    pub(crate) fn server_dies(&mut self, at: usize, boot: u64, exit: ServerExit) {
        if self.nodes[at].server.as_ref().is_none_or(|server| server.boot != boot) {
            return;
        }
        if exit == ServerExit::FailedStart && self.nodes[at].server.as_ref().is_some_and(|server| server.answering) {
            return;
        }
        self.remove_server(at, false);
        let generation = self.nodes[at].agent.generation;
        self.deliver_to_agent_if_current(
            at,
            generation,
            Event::ServerExited {
                boot,
                exit: exit.reason(),
            },
        );
        let position = Some(self.nodes[at].disk.position(self.nodes[at].disk.end()));
        let wait = self.rng.range(300, 20_000);
        let event = Box::new(Event::FinalBinlog { boot, position });
        self.after(
            wait,
            SimEvent::Agent {
                node: at,
                generation,
                event,
            },
        );
    }

    /// Removes a dead server process, with its volatile state and its connections.
    pub(crate) fn remove_server(&mut self, at: usize, silently: bool) {
        if self.nodes[at].server.take().is_none() {
            return;
        }
        self.trace.log(self.now, || format!("m{}: server is dead", at + 1));
        self.nodes[at].frozen = false;
        self.nodes[at].server_backlog.clear();
        self.nodes[at].stream.is_connecting = false;
        self.drop_stream(at, true);
        self.cut_tunnels(at, silently);
        self.cut_clients_at(at, silently);
    }

    /// Executes a step of the agent. A step that cannot finish yet is scheduled again.
    pub(crate) fn step(&mut self, at: usize, generation: u32, boot: u64, id: u64, step: Step) {
        let node = &self.nodes[at];
        if node.agent.generation != generation {
            return;
        }
        let again = SimEvent::Step {
            node: at,
            generation,
            boot,
            id,
            step: step.clone(),
        };
        let alive = node
            .server
            .as_ref()
            .is_some_and(|server| server.boot == boot && server.answering);
        if !alive {
            let event = Box::new(Event::StepDone {
                id,
                result: StepResult::Failed("the server is gone".into()),
            });
            self.after(
                1_000,
                SimEvent::Agent {
                    node: at,
                    generation,
                    event,
                },
            );
            return;
        }
        if node.frozen {
            self.nodes[at].server_backlog.push(again);
            return;
        }
        if node.stalled_until > self.now {
            let until = node.stalled_until;
            self.at(until + 100, again);
            return;
        }
        if self.nodes[at].agent.cancelled.remove(&id) && !matches!(step, Step::Freeze { .. }) {
            self.step_done(at, id, Err("given up".to_owned()));
            return;
        }
        match step {
            Step::Salvage => self.salvage(at, id),
            Step::StopReceiving => self.stop_receiving(at, id),
            Step::DrainRelayLog { received } => self.drain(at, id, &received, again),
            Step::Attach { .. } => self.attach(at, id),
            Step::ArmSemiSync => self.arm(at, id),
            Step::WriteEpoch { .. } => self.write_epoch(at, generation, id, &step, again),
            Step::SetProtection { on } => self.protect(at, id, on),
            Step::AllowWrites => self.unlock(at, id),
            Step::Freeze { limit } => self.request_freeze(at, generation, boot, id, limit),
            Step::Unfreeze => {
                self.thaw_commits(at);
                self.step_done(at, id, Ok(()));
            }
        }
    }

    fn request_freeze(&mut self, at: usize, generation: u32, boot: u64, id: u64, limit: Duration) {
        let until = self.now + u64::try_from(limit.as_micros()).unwrap_or(0);
        self.edit(at, |server| {
            server.freeze = Freeze::Requested {
                generation,
                step: id,
                until,
            };
        });
        self.at(
            until,
            SimEvent::FreezeEnds {
                node: at,
                boot,
                step: id,
            },
        );
        self.try_freeze(at);
    }

    pub(crate) fn edit(&mut self, at: usize, change: impl FnOnce(&mut Server)) {
        if let Some(server) = &mut self.nodes[at].server {
            change(server);
        }
    }

    pub(crate) fn step_done(&mut self, at: usize, id: u64, result: Result<(), String>) {
        let Some(server) = &self.nodes[at].server else { return };
        let result = match result {
            Ok(()) => StepResult::Done(server.facts(&self.nodes[at].disk)),
            Err(why) => StepResult::Failed(why.into()),
        };
        self.step_result(at, id, result);
    }

    pub(crate) fn step_result(&mut self, at: usize, id: u64, result: StepResult) {
        let generation = self.nodes[at].agent.generation;
        let wait = self.rng.range(100, 3_000);
        self.after(
            wait,
            SimEvent::Agent {
                node: at,
                generation,
                event: Box::new(Event::StepDone { id, result }),
            },
        );
    }

    fn salvage(&mut self, at: usize, id: u64) {
        if self.sabotage == Some(Sabotage::SalvageSkipped) {
            self.check_discard(at);
            self.nodes[at].disk.relay.clear();
        }
        while let Some(txn) = self.nodes[at].disk.next_to_apply() {
            self.nodes[at].disk.apply(txn);
        }
        self.step_done(at, id, Ok(()));
    }

    fn stop_receiving(&mut self, at: usize, id: u64) {
        if self.sabotage == Some(Sabotage::RevokeSkipped) {
            let Some(server) = &self.nodes[at].server else { return };
            let mut facts = server.facts(&self.nodes[at].disk);
            facts.io_thread = IoThread::No;
            self.step_result(at, id, StepResult::Done(facts));
            return;
        }
        self.edit(at, |server| server.io = IoThread::No);
        self.drop_stream(at, true);
        self.step_done(at, id, Ok(()));
    }

    fn drain(&mut self, at: usize, id: u64, received: &quorate_model::mariadb::GtidSet, again: SimEvent) {
        let node = &self.nodes[at];
        if node.disk.position(node.disk.end()).covers(received) {
            self.step_done(at, id, Ok(()));
        } else if node.server.as_ref().is_some_and(|server| server.applier) {
            self.after(5_000, again);
        } else {
            self.step_done(at, id, Err("the applier is stopped".to_owned()));
        }
    }

    /// Starts replication. If both threads were stopped, this deletes the relay logs (M8).
    fn attach(&mut self, at: usize, id: u64) {
        let careful = self.sabotage != Some(Sabotage::SalvageSkipped);
        let resumes = |server: &Server| server.applier && server.io == IoThread::No && server.io_pos.is_some();
        if self.nodes[at].server.as_ref().is_some_and(resumes) {
            // The applier never stopped, so the relay logs are kept.
            self.drop_stream(at, true);
            self.edit(at, |server| server.io = IoThread::Connecting);
            self.try_attach(at, 1_000);
            self.step_done(at, id, Ok(()));
            return;
        }
        if careful && self.nodes[at].disk.received() > self.nodes[at].disk.end() {
            self.step_done(at, id, Err("received transactions are not applied".to_owned()));
            return;
        }
        self.drop_stream(at, true);
        self.check_discard(at);
        let node = &mut self.nodes[at];
        node.disk.relay.clear();
        // The adapter flushes the redo log first, so that applied transactions no longer depend on the relay log.
        node.disk.flushed = node.disk.committed;
        self.edit(at, |server| {
            server.io = IoThread::Connecting;
            server.applier = true;
            server.io_pos = None;
            server.error = None;
        });
        self.try_attach(at, 1_000);
        self.step_done(at, id, Ok(()));
    }

    fn arm(&mut self, at: usize, id: u64) {
        if self.nodes[at].disk.received() > self.nodes[at].disk.end() {
            self.step_done(at, id, Err("received transactions are not applied".to_owned()));
            return;
        }
        self.check_arming(at);
        self.drop_stream(at, true);
        let armed = self.sabotage != Some(Sabotage::NeverArmed);
        self.edit(at, |server| {
            server.io = IoThread::No;
            server.applier = false;
            server.armed = armed;
        });
        self.step_done(at, id, Ok(()));
    }

    /// Enables or disables semi-sync. Disabling it completes every waiting commit (M3).
    fn protect(&mut self, at: usize, id: u64, on: bool) {
        self.edit(at, |server| server.armed = on);
        if !on {
            self.acknowledged(at, u64::MAX);
        }
        self.step_done(at, id, Ok(()));
    }

    fn unlock(&mut self, at: usize, id: u64) {
        self.edit(at, |server| server.read_only = false);
        self.check_single_writer();
        // The replication settings are reset, which deletes the relay logs.
        let disk = &mut self.nodes[at].disk;
        disk.relay.clear();
        disk.flushed = disk.committed;
        self.step_done(at, id, Ok(()));
    }

    fn write_epoch(&mut self, at: usize, generation: u32, id: u64, step: &Step, again: SimEvent) {
        let Some(server) = &self.nodes[at].server else { return };
        if server.epoch_row_waits {
            // The row is locked by the earlier attempt, which still waits for its acknowledgement.
            self.after(20_000, again);
            return;
        }
        let epoch = step_epoch(step).unwrap_or(0);
        self.edit(at, |server| server.epoch_row_waits = true);
        self.trace
            .log(self.now, || format!("m{}: writes the row of epoch {epoch}", at + 1));
        self.commit_on(
            at,
            Waiter::Epoch {
                generation,
                step: id,
                epoch,
            },
        );
    }

    pub(crate) fn probe(&mut self, at: usize, generation: u32, probe: Probe) {
        let node = &self.nodes[at];
        if node.agent.generation != generation {
            return;
        }
        // The agent probes the disk itself, so a frozen server does not delay that probe.
        if node.frozen && probe != Probe::Disk {
            self.nodes[at].server_backlog.push(SimEvent::Probe {
                node: at,
                generation,
                probe,
            });
            return;
        }
        let answering = node.server.as_ref().is_some_and(|server| server.answering);
        if !answering && probe != Probe::Disk {
            self.deliver_to_agent_if_current(at, generation, Event::ProbeDone { probe, ok: false });
            return;
        }
        match probe {
            Probe::Disk if node.stalled_until > self.now => {
                let until = node.stalled_until;
                self.at(
                    until + 100,
                    SimEvent::Probe {
                        node: at,
                        generation,
                        probe,
                    },
                );
            }
            Probe::Disk => self.deliver_to_agent_if_current(at, generation, Event::DiskProbed(DiskStatus::Writable)),
            Probe::Commit { .. } | Probe::Nudge { .. } => self.commit_on(at, Waiter::Probe { generation, probe }),
        }
    }
}

/// The epoch of a step, if it has one.
pub(crate) const fn step_epoch(step: &Step) -> Option<u64> {
    match step {
        Step::Attach { epoch, .. } | Step::WriteEpoch { epoch, .. } => Some(epoch.0),
        _ => None,
    }
}
