//! Runs the controller's actions. Each change to a server starts only after the leadership is confirmed, and is
//! cancelled when the leadership ends.

use std::cell::Cell;
use std::collections::BTreeSet;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::rest::SeaweedfsStatus;
use quorate_model::seaweedfs::{Allocation, FilerUpdate, Spec, Step, Topology, VolumeId, collection_label};
use quorate_planner::seaweedfs::{describe_rules, direct_allocation_id, resume_id};
use quorate_seaweedfs::{Client, Error};
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tracing::{info, warn};

use super::checks::{find_references, run_checks};
use super::local::LocalFiles;
use super::lock::SharedLock;
use super::observer::Observer;
use super::{Action, ChangeReport, Observation, Outcome, PollTargets, RepairError, SeaweedfsController};
use crate::config::SeaweedfsConfig;
use crate::runner::Driver;
use crate::{Config, metric};

type Execution = crate::runner::Execution<SeaweedfsController>;

/// The driver that performs all IO for one cluster.
#[derive(Debug)]
pub(crate) struct SeaweedfsDriver {
    name: String,
    /// The name under which this supervisor holds locks.
    holder: String,
    masters: Vec<String>,
    client: Client,
    files: LocalFiles,
    lock: SharedLock,
    /// The last volume id that this supervisor allocated.
    allocated: Cell<VolumeId>,
}

/// Builds a cluster's declaration, controller and driver. It reads the local files and opens no connection.
pub(crate) fn build(
    name: &str,
    cluster: &SeaweedfsConfig,
    config: &Config,
) -> (Spec, SeaweedfsController, SeaweedfsDriver) {
    let driver = SeaweedfsDriver {
        name: name.to_owned(),
        holder: format!("quorate supervisor {}", config.id),
        masters: cluster.masters.clone(),
        client: Client::new(cluster.masters.clone(), cluster.tls.clone().map(Into::into)),
        files: LocalFiles::new(&config.data_dir, name),
        lock: SharedLock::default(),
        allocated: Cell::default(),
    };
    (cluster.spec(), SeaweedfsController::new(driver.files.load()), driver)
}

/// Confirms the leadership and runs `work`. None if this supervisor does not lead, or stops leading.
async fn as_leader<T>(execution: &Execution, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = execution.cancel.cancelled() => None,
        output = async { if execution.confirm_leadership().await { Some(work.await) } else { None } } => output,
    }
}

impl Driver<SeaweedfsController> for SeaweedfsDriver {
    async fn observe(&self, poll: watch::Receiver<PollTargets>, observations: mpsc::Sender<Observation>) -> ! {
        Observer::new(&self.client, &self.masters, poll, observations)
            .run()
            .await
    }

    async fn execute(&self, action: Action, execution: Execution) -> Outcome {
        Box::pin(self.run(action, &execution))
            .await
            .unwrap_or(Outcome::Incomplete)
    }

    fn export(&self, status: &SeaweedfsStatus) {
        metric::seaweedfs(status);
    }
}

impl SeaweedfsDriver {
    async fn run(&self, action: Action, execution: &Execution) -> Option<Outcome> {
        let (client, cluster) = (&self.client, &self.name);
        let reports = match action {
            Action::Repair(step, rate, topology) => {
                return Box::pin(self.repair(step, rate, &topology, execution)).await;
            }
            Action::Configure(update) => return Box::pin(self.configure(&update, execution)).await,
            Action::FindDeleted(collections) => return Some(Outcome::Deleted(self.find_deleted(collections).await)),
            Action::FindReferences(volumes) => {
                let search = execution.cancel.run_until_cancelled(find_references(client, volumes));
                return Box::pin(search).await?.map(Outcome::Referenced);
            }
            Action::Check(checks, rate, topology) => {
                let results = execution
                    .cancel
                    .run_until_cancelled(run_checks(client, &checks, rate, &topology, |_| {}))
                    .await?;
                for (check, _) in results.iter().filter(|(_, result)| matches!(result, Ok(Some(_)))) {
                    warn!(cluster, check.volume, check.at, ?check.depth, "a copy of a volume is damaged");
                }
                return Some(Outcome::Checked(results));
            }
            Action::FindBroken(rate, topology) => {
                let search = Box::pin(client.find_broken(&topology, rate, |_| {}));
                let result = execution
                    .cancel
                    .run_until_cancelled(search)
                    .await?
                    .map_err(|error| chain(&error));
                info!(cluster, ?result, "searched for objects with missing chunks");
                return Some(Outcome::Broken(result));
            }
            Action::Fence { to_fence, to_unfence } => {
                let result = as_leader(execution, Box::pin(client.fence(&to_fence, &to_unfence))).await?;
                result
                    .inspect_err(|error| info!(cluster, error = %chain(error), "cannot fence volumes at the master"))
                    .ok()?;
                Vec::new()
            }
            Action::Allocate(allocations, highest, topology) => {
                as_leader(execution, Box::pin(self.allocate(&allocations, highest, &topology))).await?
            }
            Action::Grow(growth, topology) => {
                let result = as_leader(execution, Box::pin(client.grow(&growth, &topology))).await?;
                let problem = format!(
                    "all writable volumes of `{}` had a copy at {}",
                    collection_label(&growth.collection),
                    growth.critical_server
                );
                match result {
                    Ok(false) => Vec::new(),
                    result => vec![self.report(problem, growth.to_string(), result.map(drop))],
                }
            }
            Action::SkipIds(used, server, topology) => {
                vec![Box::pin(self.skip_ids(used, &server, &topology, execution)).await?]
            }
            Action::Reload(copies) => {
                let work = Box::pin(as_leader(execution, self.reload(copies)));
                self.lock.run_locked(client, &self.holder, work).await.ok()??
            }
            Action::ResumeGrowth(used) => Vec::from_iter(Box::pin(self.resume_growth(used, execution)).await),
            Action::Save(state) => {
                let files = self.files.clone();
                spawn_blocking(move || files.save(&state)).await.ok()?;
                Vec::new()
            }
        };
        Some(Outcome::Done(reports))
    }

    async fn repair(&self, mut step: Step, rate: u64, topology: &Topology, execution: &Execution) -> Option<Outcome> {
        let work = Box::pin(as_leader(execution, self.client.execute(&mut step, rate, topology)));
        let result = self
            .lock
            .run_locked(&self.client, &self.holder, work)
            .await
            .transpose()?;
        let result = result.and_then(|ran| ran.map_err(|error| RepairError::Failed(chain(&error))));
        match &result {
            Ok(true) => info!(cluster = self.name, %step, "repaired SeaweedFS"),
            Ok(false) => {}
            Err(why) => warn!(cluster = self.name, %step, ?why, "a repair of SeaweedFS failed"),
        }
        Some(Outcome::Repaired(step, result))
    }

    async fn configure(&self, update: &FilerUpdate, execution: &Execution) -> Option<Outcome> {
        let result = match self.client.policy_lock(&self.holder).await {
            Ok(mut lock) => {
                let result = as_leader(
                    execution,
                    Box::pin(self.client.update_filers(update, &mut lock, Clock.unix())),
                )
                .await;
                lock.release().await;
                result?
            }
            Err(Error::Locked(_)) => Ok(false),
            Err(error) => Err(error),
        };
        let result = result.map_err(|error| chain(&error));
        info!(cluster = self.name, rules = ?describe_rules(&update.rules), applied = ?result, "updating the filers' settings");
        let config = execution
            .cancel
            .run_until_cancelled(Box::pin(self.client.filer_config()))
            .await?;
        Some(Outcome::Configured(result, config.ok().map(Box::new)))
    }

    async fn skip_ids(
        &self,
        used: VolumeId,
        server: &str,
        topology: &Topology,
        execution: &Execution,
    ) -> Option<ChangeReport> {
        let known = self.client.highest_id().await.ok()?;
        let next = resume_id(used, known)?;
        let result = as_leader(execution, self.client.skip_ids(topology, server, next)).await?;
        let problem = format!("the masters knew volume ids up to {known} only, and {used} was used");
        Some(self.report(problem, format!("new volumes get ids above {next}"), result))
    }

    /// Reports only if the masters had stopped. Those of 4.18 never do, and refuse the call.
    async fn resume_growth(&self, used: VolumeId, execution: &Execution) -> Option<ChangeReport> {
        let known = self.client.highest_id().await.ok()?;
        if resume_id(used, known).is_some() {
            return None;
        }
        let had_stopped = as_leader(execution, self.client.resume_growth()).await?.ok()?;
        let problem = "the masters had lost their state, and created no volumes".to_owned();
        had_stopped.then(|| {
            self.report(
                problem,
                format!("resume the creation of volumes after id {known}"),
                Ok(()),
            )
        })
    }

    /// Creates the volumes in order, and stops at the first failure.
    async fn allocate(&self, allocations: &[Allocation], highest: VolumeId, topology: &Topology) -> Vec<ChangeReport> {
        let mut reports = Vec::new();
        for allocation in allocations {
            let result = async {
                let highest = self.client.highest_id().await?.max(highest).max(self.allocated.get());
                self.allocated
                    .set(direct_allocation_id(highest, rand::random()).ok_or(Error::NoVolumeId)?);
                self.client.allocate(allocation, self.allocated.get(), topology).await
            }
            .await;
            let has_failed = result.is_err();
            let problem = format!(
                "a volume server hung, and no other volume of `{}` took writes",
                collection_label(&allocation.collection)
            );
            reports.push(self.report(problem, allocation.to_string(), result));
            if has_failed {
                break;
            }
        }
        reports
    }

    /// Failures are expected while a disk fails or the files are deleted, and the volume has its finding.
    async fn reload(&self, copies: Vec<(VolumeId, String, String)>) -> Vec<ChangeReport> {
        let mut reports = Vec::new();
        for (volume, collection, server) in copies {
            if matches!(
                self.client.reload_unlisted(volume, &collection, &server).await,
                Ok(true)
            ) {
                let problem = format!("{server} had stopped serving volume {volume}, of which no copy was left");
                reports.push(self.report(problem, format!("reload volume {volume} at {server}"), Ok(())));
            }
        }
        reports
    }

    async fn find_deleted(&self, collections: BTreeSet<String>) -> BTreeSet<String> {
        let mut deleted = BTreeSet::new();
        for collection in collections {
            // Failing filers have their own finding.
            let Ok(exists) = self.client.has_folder(&collection).await else {
                break;
            };
            deleted.extend((!exists).then_some(collection));
        }
        deleted
    }

    fn report(&self, problem: String, step: String, result: Result<(), Error>) -> ChangeReport {
        let failed = result.err().map(|error| chain(&error));
        match &failed {
            None => info!(cluster = self.name, problem, step, "changed SeaweedFS"),
            Some(why) => warn!(
                cluster = self.name,
                problem, step, why, "SeaweedFS could not be changed"
            ),
        }
        ChangeReport {
            problem,
            steps: vec![step],
            failed,
        }
    }
}
