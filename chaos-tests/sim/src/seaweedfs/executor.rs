//! Executes the controller's actions on the model. Repairs take time and hold the admin lock.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{Damage, FilerConfig, FilerUpdate, PolicyEdit, Step};
use quorate_planner::seaweedfs::{Check, resume_id};
use quorate_supervisor::seaweedfs::{Action, ChangeReport, Outcome, RepairError, SeaweedfsController};

use super::Tier;
use super::model::server;
use super::oracle::Oracle;
use super::servers::Servers;
use crate::kernel::clock::{Micros, Stopwatch};
use crate::tier::{CLIENT, Execution, MS, Progress, SECOND, Started};

/// The master releases a lock that is not renewed.
const LOCK_TTL: Micros = 10 * SECOND;
/// The maximum duration of a copy, which keeps runs short.
const COPY_TIME_MAX: Micros = 6 * SECOND;
/// How long a deposed leader may keep the lock. An isolated leader stops after two seconds without a quorum.
const DEPOSED_MAX: Micros = 3 * SECOND;

/// A step that holds the lock.
#[derive(Debug)]
struct Repair {
    execution: Execution,
    step: Step,
    ends_at: Micros,
    deposed: Stopwatch,
}

#[derive(Debug, Default)]
pub(super) struct Executor {
    pub(super) completed: u64,
    repairs: Vec<Repair>,
}

impl Executor {
    /// The supervisor that is copying a volume.
    pub(super) fn copying(&self) -> Option<usize> {
        self.repairs
            .iter()
            .find(|it| it.step.bytes() > 0)
            .map(|it| it.execution.supervisor)
    }

    pub(super) fn step(&mut self, tier: &mut Tier, servers: &mut Servers, oracle: &mut Oracle) {
        servers.master.lock.take_if(|(_, expiry)| *expiry <= tier.now);
        for started in std::mem::take(&mut tier.started) {
            match tier.progress(started.execution) {
                Progress::Gone => {}
                Progress::Suspended => tier.started.push(started),
                Progress::Cancelled => tier.finish(started.execution, Outcome::Incomplete),
                Progress::Running => {
                    if let Some(outcome) = self.begin(tier, servers, oracle, &started) {
                        tier.finish(started.execution, outcome);
                    }
                }
            }
        }
        let mut ended = Vec::new();
        self.repairs.retain_mut(|repair| {
            let Some(outcome) = repair.advance(tier, servers, oracle) else {
                return true;
            };
            self.completed += u64::from(matches!(outcome, Outcome::Repaired(_, Ok(_))));
            if tier.progress(repair.execution) != Progress::Gone {
                ended.push(repair.execution);
                tier.finish(repair.execution, outcome);
            }
            false
        });
        for Execution {
            supervisor, process_id, ..
        } in ended
        {
            let may_release = tier.network.connected(supervisor, CLIENT)
                && self.repairs.iter().all(|it| it.execution.process_id != process_id);
            servers
                .master
                .lock
                .take_if(|(holder, _)| may_release && *holder == process_id);
        }
    }

    /// Starts an action and returns its outcome, or `None` if it continues as a repair.
    fn begin(
        &mut self,
        tier: &mut Tier,
        servers: &mut Servers,
        oracle: &Oracle,
        started: &Started<SeaweedfsController>,
    ) -> Option<Outcome> {
        let (execution, at) = (started.execution, started.execution.supervisor);
        let may_act = tier.confirm_leadership(execution) && tier.network.connected(at, CLIENT);
        if may_act {
            oracle.check_action(tier, servers, started);
        }
        let report = |succeeded: bool| ChangeReport {
            failed: (!succeeded).then(|| "no answer".to_owned()),
            ..ChangeReport::default()
        };
        let mut reports = Vec::new();
        match &started.action {
            Action::Save(_) => {}
            Action::FindDeleted(_) => return Some(Outcome::Deleted(BTreeSet::new())),
            Action::FindReferences(volumes) => {
                let has_objects = |id| servers.model.confirmed.get(id).is_some_and(|it| !it.is_empty());
                return Some(Outcome::Referenced(
                    volumes.keys().map(|id| (*id, has_objects(id))).collect(),
                ));
            }
            Action::FindBroken(..) => return Some(Outcome::Broken(Ok(None))),
            Action::Check(checks, ..) => {
                return Some(Outcome::Checked(
                    checks
                        .iter()
                        .map(|it| (it.clone(), check(tier, servers, at, it)))
                        .collect(),
                ));
            }
            _ if !may_act => return Some(Outcome::Incomplete),
            Action::Repair(step, rate, _) => return self.begin_repair(tier, servers, execution, step, *rate),
            Action::Reload(copies) => {
                for (volume, _, address) in copies {
                    let holder = &mut servers.model.servers[server(address)];
                    if let Some(copy) = holder.copies.get_mut(volume).filter(|_| holder.is_up) {
                        copy.is_mounted = true;
                    }
                }
            }
            Action::Configure(update) => {
                let is_applied = configure(&mut servers.filer, update);
                return Some(Outcome::Configured(
                    Ok(is_applied),
                    Some(Box::new(servers.filer.clone())),
                ));
            }
            Action::Fence { to_fence, to_unfence } => {
                servers.master.marks.retain(|id| !to_unfence.contains(id));
                servers.master.marks.extend(to_fence.keys());
            }
            Action::Allocate(allocations, ..) => {
                for it in allocations {
                    let targets = Vec::from_iter(it.servers.iter().map(|address| server(address)));
                    reports.push(report(servers.create(tier, at, &it.collection, it.placement, &targets)));
                }
            }
            Action::Grow(it, _) => reports.push(report(servers.grow(
                tier,
                &it.collection,
                it.placement,
                Some(server(&it.server_addr)),
            ))),
            // The simulated masters never stop creating volumes.
            Action::ResumeGrowth(_) => {}
            Action::SkipIds(used, ..) => {
                let known = &mut servers.master.highest_id;
                *known = resume_id(*used, *known).unwrap_or(*known);
            }
        }
        Some(Outcome::Done(reports))
    }

    fn begin_repair(
        &mut self,
        tier: &mut Tier,
        servers: &mut Servers,
        execution: Execution,
        step: &Step,
        rate: u64,
    ) -> Option<Outcome> {
        if servers
            .master
            .lock
            .get_or_insert((execution.process_id, tier.now + LOCK_TTL))
            .0
            != execution.process_id
        {
            return Some(Outcome::Repaired(
                step.clone(),
                Err(RepairError::LockHeld("already locked".to_owned())),
            ));
        }
        tier.log(|| format!("s{} begins: {step}", execution.supervisor + 1));
        let ends_at = tier.now
            + (step.bytes() * SECOND)
                .checked_div(rate)
                .unwrap_or(0)
                .clamp(100 * MS, COPY_TIME_MAX);
        self.repairs.push(Repair {
            execution,
            step: step.clone(),
            ends_at,
            deposed: Stopwatch::default(),
        });
        None
    }
}

impl Repair {
    /// Advances the repair and returns its outcome, or `None` while it continues.
    fn advance(&mut self, tier: &mut Tier, servers: &mut Servers, oracle: &mut Oracle) -> Option<Outcome> {
        let (
            Execution {
                supervisor, process_id, ..
            },
            progress,
        ) = (self.execution, tier.progress(self.execution));
        self.deposed.run_if(
            tier.now,
            progress == Progress::Running && !tier.confirm_leadership(self.execution),
        );
        let is_reachable = self
            .step
            .servers()
            .iter()
            .all(|it| servers.answers(tier, supervisor, server(it)));
        let lock = servers
            .master
            .lock
            .as_mut()
            .filter(|(holder, _)| *holder == process_id && tier.network.connected(supervisor, CLIENT));
        let error = match (progress, lock) {
            (Progress::Suspended, _) => return None,
            (Progress::Gone | Progress::Cancelled, _) => None,
            (Progress::Running, None) => Some(RepairError::LockUnavailable("the lock was not renewed".to_owned())),
            (Progress::Running, Some(_)) if !is_reachable => {
                Some(RepairError::Failed("a server does not answer".to_owned()))
            }
            (Progress::Running, Some((_, expiry))) => {
                *expiry = tier.now + LOCK_TTL;
                if self.deposed.elapsed() > DEPOSED_MAX {
                    tier.fail(
                        "lock-release",
                        format!(
                            "s{} no longer leads, and holds the lock to {}",
                            supervisor + 1,
                            self.step
                        ),
                    );
                }
                return (tier.now >= self.ends_at).then(|| self.complete(tier, servers, oracle));
            }
        };
        tier.log(|| format!("interrupted ({error:?}): {}", self.step));
        if is_reachable {
            servers.model.execute(&mut self.step.clone(), true);
        }
        Some(error.map_or(Outcome::Incomplete, |error| {
            Outcome::Repaired(self.step.clone(), Err(error))
        }))
    }

    fn complete(&mut self, tier: &mut Tier, servers: &mut Servers, oracle: &mut Oracle) -> Outcome {
        let result = servers.model.execute(&mut self.step, false).map(|()| true);
        tier.log(|| format!("{}: {}", if result.is_some() { "done" } else { "refused" }, self.step));
        if result.is_some() {
            oracle.repaired(tier.now, &self.step);
        }
        Outcome::Repaired(
            self.step.clone(),
            result.ok_or_else(|| RepairError::Failed("a server has refused".to_owned())),
        )
    }
}

fn check(tier: &Tier, servers: &Servers, from: usize, check: &Check) -> Result<Option<Damage>, String> {
    let at = server(&check.at);
    let copy = servers.model.servers[at]
        .mounted(check.volume)
        .filter(|_| servers.answers(tier, from, at));
    Ok(copy.ok_or("no answer")?.is_torn().then_some(Damage::Torn))
}

/// Applies an update unless the policy file differs from the expected one, and returns whether it did.
fn configure(filer: &mut FilerConfig, update: &FilerUpdate) -> bool {
    if filer.file != update.expected {
        return false;
    }
    filer.file = update.file.as_ref().or(update.expected.as_ref()).cloned();
    for (key, rule) in &update.rules.set {
        if key == PolicyEdit::DEFAULT_KEY {
            filer.default_rule = *rule;
        } else {
            filer.rules.entry(filer.prefix(key)).or_default().replication = *rule;
        }
    }
    true
}
