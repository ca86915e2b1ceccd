//! The supervisors' IO: polls the model, and executes the controller's actions one step at a time.

use quorate_model::redis::{Observations, RedisFinding, Step, Task};
use quorate_planner::redis::{Offsets, switchover_target};
use quorate_supervisor::redis::operation::{ErrorKind, OperationError};
use quorate_supervisor::redis::{Action, DriverReport, Failure, Outcome, RedisController, Repaired};

use super::model::{Model, node, piece};
use super::oracle::Actor;
use super::servers::{Servers, latency};
use super::{Tier, clocks};
use crate::kernel::clock::Micros;
use crate::tier::{Execution, MS, Progress, SECOND, Started, VOTERS};

/// The interval between the commands of a job.
const JOB_PACE: Micros = 400 * MS;
/// The time to migrate the keys of a slot that was left open.
const FINISH_TIME: Micros = 4 * SECOND;

#[derive(Debug)]
struct Running {
    started: Started<RedisController>,
    /// When its last step ended.
    since: Micros,
    results: Vec<Repaired>,
}

#[derive(Debug, Default)]
pub(super) struct Driver {
    /// When each supervisor's last poll ends.
    polled: [Micros; VOTERS],
    running: Vec<Running>,
    /// The attempt that holds the migration lock.
    migration_owner: Option<Execution>,
    /// Job attempts that were requested to stop.
    stopping: Vec<Execution>,
}

fn error(kind: ErrorKind) -> OperationError {
    OperationError {
        kind,
        what: format!("{kind:?}"),
        remedy: String::new(),
    }
}

impl Driver {
    pub(super) fn is_repairing(&self) -> bool {
        self.running
            .iter()
            .any(|it| matches!(it.started.action, Action::Repair { .. }))
    }

    pub(super) fn step(&mut self, tier: &mut Tier, servers: &mut Servers) {
        for started in std::mem::take(&mut tier.started) {
            if matches!(started.action, Action::StopJob(_)) {
                let all = self.running.iter().map(|it| it.started.execution);
                self.stopping
                    .extend(all.filter(|it| it.supervisor == started.execution.supervisor));
            }
            self.running.push(Running {
                started,
                since: tier.now,
                results: Vec::new(),
            });
        }
        for mut running in std::mem::take(&mut self.running) {
            let outcome = match tier.progress(running.started.execution) {
                Progress::Gone => continue,
                Progress::Suspended => None,
                Progress::Running | Progress::Cancelled => self.advance(tier, servers, &mut running),
            };
            match outcome {
                Some(outcome) => tier.finish(running.started.execution, outcome),
                None => self.running.push(running),
            }
        }
        if self
            .migration_owner
            .take_if(|it| tier.progress(*it) == Progress::Gone)
            .is_some()
        {
            servers.model.interrupt_migration();
        }
        for (at, polled) in self.polled.iter_mut().enumerate() {
            let due = tier
                .poll(at)
                .filter(|poll| u128::from(tier.now.saturating_sub(*polled)) >= poll.interval().as_micros());
            if let Some(generation) = due.map(|poll| poll.generation) {
                let mut observations = servers.poll(tier, at);
                servers
                    .impairments
                    .disturb_poll(&servers.model, &mut tier.rng, &mut observations);
                let observations = clocks::check_poll(tier, &servers.model, servers.sabotage, observations);
                *polled = tier.now + latency(&observations);
                if let Some(routers) = servers.impairments.routers(&servers.model, servers.sabotage) {
                    tier.observe(at, 0, DriverReport::Routers(routers));
                }
                tier.observe(
                    at,
                    latency(&observations),
                    DriverReport::Polled {
                        observations,
                        generation,
                    },
                );
            }
        }
    }

    fn advance(&mut self, tier: &mut Tier, servers: &mut Servers, running: &mut Running) -> Option<Outcome> {
        let execution = running.started.execution;
        match &running.started.action {
            Action::Repair { findings, observations } => {
                if let Some(finding) = findings.get(running.results.len()) {
                    let result = running.repair(tier, servers, finding, observations)?;
                    running.results.push(result);
                    running.since = tier.now;
                }
                let has_ended =
                    running.results.len() == findings.len() || tier.progress(execution) == Progress::Cancelled;
                has_ended.then(|| Outcome::Repaired(running.results.clone()))
            }
            Action::Bar { nodes, observations } => {
                let steps = nodes.iter().map(|node| Step::SetBarred {
                    node: node.clone(),
                    barred: true,
                });
                let barred = steps
                    .filter(|step| servers.execute(tier, Actor::Supervisor, execution.supervisor, step, observations));
                Some(Outcome::Done(barred.count() == nodes.len()))
            }
            Action::Job { .. } if tier.now < running.since + JOB_PACE => None,
            Action::Job { task, eligibility, .. } => {
                running.since = tier.now;
                let result = match task {
                    _ if !tier.confirm_leadership(execution) => Err(error(ErrorKind::NoQuorum)),
                    _ if self.stopping.contains(&execution) && !servers.model.is_migrating() => {
                        Err(OperationError::cancelled())
                    }
                    Task::Switchover { to, .. } if servers.model.is_running_master(node(to)) => Ok(()),
                    Task::Switchover { from, to } => {
                        let mut observations = servers.poll(tier, execution.supervisor);
                        Offsets::default().exclude(&mut observations, eligibility);
                        let step = switchover_target(&observations, from, Some(to)).map(|node| Step::HandOver {
                            node,
                            from: from.clone(),
                        });
                        let is_done = step.is_ok_and(|step| {
                            servers.execute(tier, Actor::Operator, execution.supervisor, &step, &observations)
                        });
                        is_done.then_some(()).ok_or_else(|| error(ErrorKind::Refused))
                    }
                    Task::Reshard {
                        migrations,
                        anchor_slot,
                    } => {
                        let slot = migrations.first()?.slots.iter().next()?;
                        self.migrate(&mut servers.model, execution, piece(slot), piece((*anchor_slot)?))
                            .then_some(Ok(()))?
                    }
                    _ => Err(error(ErrorKind::Invalid)),
                };
                Some(Outcome::Job {
                    result,
                    output: Vec::new(),
                })
            }
            Action::ScanForStrandedKeys { .. } | Action::StopJob(_) | Action::CountTakeovers(_) => {
                Some(Outcome::Done(true))
            }
        }
    }

    /// Migrates `piece` to the owner of `anchor_slot` by one command, and returns whether it has arrived.
    fn migrate(&mut self, model: &mut Model, execution: Execution, piece: usize, anchor: usize) -> bool {
        if self.migration_owner.replace(execution) != Some(execution) {
            model.interrupt_migration();
        }
        let [to] = model.claimants(anchor)[..] else {
            return false;
        };
        model.begin_migration(piece, to);
        model.continue_migration();
        model.claimants(piece) == [to] && !model.is_migrating()
    }
}

impl Running {
    /// Repairs one finding. Returns `None` while the repair is in progress.
    fn repair(
        &self,
        tier: &mut Tier,
        servers: &mut Servers,
        finding: &RedisFinding,
        observations: &Observations,
    ) -> Option<Repaired> {
        let execution = self.started.execution;
        let is_cancelled = tier.progress(execution) == Progress::Cancelled;
        let moves_keys = finding
            .next_steps()
            .iter()
            .any(|step| matches!(step, Step::FinishMigration { .. }));
        if moves_keys && !is_cancelled && tier.now < self.since + FINISH_TIME {
            return None;
        }
        let mut result = Repaired::default();
        for step in finding.next_steps() {
            let failure = if is_cancelled {
                Failure::Interrupted
            } else if !tier.confirm_leadership(execution) {
                Failure::NoQuorum
            } else if servers.execute(tier, Actor::Supervisor, execution.supervisor, step, observations) {
                if step.loses_data() && !self.started.committed.state.approved.contains(step) {
                    tier.fail(
                        "commit-first",
                        format!("started before its approval was committed: {step}"),
                    );
                }
                servers.moves.check_step(tier, &finding.code, step);
                result.done.push(step.clone());
                continue;
            } else {
                Failure::Server("refused or unreachable".to_owned())
            };
            result.failed = Some((step.clone(), failure));
            break;
        }
        Some(result)
    }
}
