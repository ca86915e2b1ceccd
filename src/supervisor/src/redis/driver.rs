//! The IO of one Redis Cluster: polls its nodes and dispatches the controller's actions.
//!
//! Test writes and checks of the servers' settings run separately from the polls.

use std::collections::BTreeSet;
use std::future::pending;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_api::rest::{EngineView, RedisStatus};
use quorate_model::Moment;
use quorate_model::cluster::JobId;
use quorate_model::redis::{NodeId, Observation, Observations, PublishedMap, Spec, Step};
use quorate_planner::redis::{RouterReach, is_at_address, reachable_views};
use quorate_redis::{Account, Client, Tls};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tracing::{info, warn};

use super::job_host::JobHost;
use super::operation::SupervisorContext;
use super::probes::{Probes, Targets};
use super::{Action, DriverReport, Outcome, Poll, RedisController, credentials, executor};
use crate::clients::ClientReports;
use crate::clocks::Clocks;
use crate::config::RedisConfig;
use crate::runner::{Driver, Execution};
use crate::{Config, metric};

/// The minimum time between two polls, after a server has closed its connection.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(20);
/// Reconnecting shows whether the nodes still accept logins.
const LOG_IN_EVERY: Duration = Duration::from_secs(3);
/// How often a lasting fault is logged.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The driver of one Redis Cluster.
#[derive(Debug)]
pub(crate) struct RedisDriver {
    name: String,
    config: RedisConfig,
    data_dir: PathBuf,
    /// The client of the latest poll. Repairs use it, so that a failover reads no file.
    client: watch::Sender<Client>,
    /// The job that is to stop.
    stopped: watch::Sender<Option<JobId>>,
    warnings: LogLimit<&'static str>,
    routers: Arc<ClientReports>,
    clocks: Arc<Clocks>,
}

/// Builds the declaration, controller and driver of one cluster, for the event loop that runs them (`Runner`).
pub(crate) fn build(
    name: &str,
    cluster: &RedisConfig,
    config: &Config,
    clocks: Arc<Clocks>,
    routers: Arc<ClientReports>,
) -> (Spec, RedisController, RedisDriver) {
    let driver = RedisDriver {
        name: name.to_owned(),
        config: cluster.clone(),
        data_dir: config.data_dir.clone(),
        client: watch::Sender::default(),
        stopped: watch::Sender::default(),
        warnings: LogLimit::new(WARN_EVERY),
        routers,
        clocks,
    };
    (cluster.spec(), RedisController::default(), driver)
}

impl Driver<RedisController> for RedisDriver {
    /// The repair of a torn slot and a job's open slots must be completed, which can take minutes.
    const CANCEL_TIMEOUT: Duration = Duration::from_mins(10);

    async fn observe(&self, poll: watch::Receiver<Poll>, observations: mpsc::Sender<DriverReport>) -> ! {
        let (targets, probes) = (watch::Sender::new(None), watch::Sender::default());
        tokio::select! {
            never = Box::pin(self.poll(poll, &observations, &targets, probes.subscribe())) => never,
            never = Box::pin(Probes::run(targets.subscribe(), probes.clone())) => never,
        }
    }

    async fn execute(&self, action: Action, execution: Execution<RedisController>) -> Outcome {
        let client = self.client.borrow().clone();
        match action {
            Action::Repair {
                findings,
                observations: polled,
            } => Outcome::Repaired(executor::repair(&self.name, &client, &findings, &polled, &execution).await),
            Action::Bar {
                nodes,
                observations: polled,
            } => {
                let barred = join_all(nodes.into_iter().map(|node| self.bar(&client, node, &polled))).await;
                Outcome::Done(!barred.contains(&false))
            }
            Action::ScanForStrandedKeys {
                shard,
                observations: polled,
            } => {
                let scanned = Box::pin(client.mark_stranded_slots(&shard.master, &shard.slots, &polled)).await;
                if let Err(error) = &scanned {
                    warn!(cluster = self.name, error = %chain(error), "a new master was not searched for stranded keys");
                }
                Outcome::Done(scanned.is_ok())
            }
            Action::Job {
                id,
                task,
                mut seeds,
                eligibility,
                resumed,
            } => {
                seeds.extend(self.config.nodes.iter().cloned());
                let supervision = SupervisorContext {
                    eligibility,
                    resumed,
                    key_backup_dir: Some(self.data_dir.clone()),
                };
                let host = JobHost::new(&self.name, id, &execution);
                let outcome =
                    Box::pin(host.run(&self.config, &task, &seeds, supervision, self.stopped.subscribe())).await;
                self.stopped.send_replace(None);
                outcome
            }
            Action::StopJob(id) => {
                self.stopped.send_replace(Some(id));
                Outcome::Done(true)
            }
            Action::CountTakeovers(lost_bytes) => {
                info!(cluster = self.name, ?lost_bytes, "a Redis master was replaced");
                metric::redis_takeovers(&self.name, &lost_bytes);
                Outcome::Done(true)
            }
        }
    }

    fn export(&self, status: &RedisStatus) {
        metric::redis(status);
    }
}

impl RedisDriver {
    async fn poll(
        &self,
        mut wanted: watch::Receiver<Poll>,
        observations: &mpsc::Sender<DriverReport>,
        targets: &watch::Sender<Targets>,
        probes: watch::Receiver<Probes>,
    ) -> ! {
        let (tls, mut seeds) = (self.tls().await, self.config.nodes.clone());
        let (mut round, mut log_in_at) = (0_usize, Moment::ZERO);
        loop {
            if Clock.now() >= log_in_at {
                self.client
                    .send_replace(Client::new(self.account().await).encrypted(tls.clone()).persistent());
                log_in_at = Clock.now().after(LOG_IN_EVERY);
            }
            let (client, poll) = (self.client.borrow().clone(), wanted.borrow().clone());
            targets.send_replace(poll.probed_shards.map(|shards| (client.clone(), shards)));
            round = round.wrapping_add(1);
            let begun = Clock.now();
            let mut polled = if poll.all_views {
                client.poll(&seeds).await
            } else {
                client.sample(&seeds, round).await
            };
            probes.borrow().annotate(&mut polled);
            self.clocks.record_poll(&polled, begun, Clock.now());
            seeds = self.seeds(&client, &polled, poll.committed_map).await;
            let routers = DriverReport::Routers(self.router_reach(&polled));
            let polled = DriverReport::Polled {
                observations: polled,
                generation: poll.generation,
            };
            if observations.send(routers).await.is_err() || observations.send(polled).await.is_err() {
                pending::<!>().await;
            }
            tokio::select! {
                () = interval(&mut wanted) => {}
                () = client.connection_closed() => sleep(POLL_PAUSE_MIN).await,
            }
        }
    }

    fn router_reach(&self, polled: &Observations) -> Vec<RouterReach> {
        let addresses = polled.keys().chain(&self.config.nodes).map(String::as_str).collect();
        let reports = self.routers.during_fault(EngineView::Redis, Clock.now());
        // A router with several listeners for this cluster counts once.
        let mut counted = BTreeSet::new();
        let own = reports.iter().filter(|it| it.is_about(&addresses));
        own.filter(|it| counted.insert(it.router.clone()))
            .map(|it| RouterReach {
                unreachable: it.report.unreachable.clone(),
                reachable: it.report.reachable.clone(),
            })
            .collect()
    }

    /// The seed addresses of the next poll. The committed addresses are the fallback when all configured nodes have
    /// been replaced.
    async fn seeds(&self, client: &Client, polled: &Observations, known: Option<PublishedMap>) -> Vec<String> {
        let reachable = polled
            .iter()
            .filter(|(_, observation)| matches!(observation, Observation::Reachable(_)))
            .map(|(address, _)| address);
        let mut seeds: BTreeSet<String> = reachable.chain(&self.config.nodes).cloned().collect();
        if let Some(known) = known.filter(|_| reachable_views(polled).all(|view| view.nodes.len() < 2)) {
            let unseen = known.nodes.iter().filter(|(address, _)| !polled.contains_key(*address));
            let polls = unseen.map(async |(address, id)| {
                is_at_address(id, &client.poll_address(address).await).then(|| address.clone())
            });
            seeds.extend(join_all(polls).await.into_iter().flatten());
        }
        seeds.into_iter().collect()
    }

    async fn bar(&self, client: &Client, node: NodeId, polled: &Observations) -> bool {
        let step = Step::SetBarred { node, barred: true };
        let Err(error) = Box::pin(client.execute(&step, polled)).await else {
            info!(cluster = self.name, %step, "barred a lagging Redis replica");
            return true;
        };
        if let Some(suppressed) = self.warnings.due("bar", Clock.now()) {
            warn!(cluster = self.name, error = %chain(&error), left_out = suppressed, "cannot bar a lagging Redis replica from elections");
        }
        false
    }

    /// Without the password the nodes refuse the login, which becomes a finding.
    async fn account(&self) -> Account {
        credentials::account(&self.config).await.unwrap_or_else(|error| {
            if let Some(suppressed) = self.warnings.due("password", Clock.now()) {
                warn!(cluster = self.name, file = ?self.config.password_file, %error, left_out = suppressed, "no password for Redis");
            }
            Account::default()
        })
    }

    /// Waits until the files can be used: a missing certificate must not send the password in clear text.
    async fn tls(&self) -> Option<Tls> {
        loop {
            match credentials::tls(&self.config) {
                Ok(tls) => return tls,
                Err(error) => warn!(cluster = self.name, %error, "this Redis cluster is not polled"),
            }
            sleep(WARN_EVERY).await;
        }
    }
}

/// Waits for the poll interval. The controller may shorten it once it has examined the last poll.
async fn interval(wanted: &mut watch::Receiver<Poll>) {
    let begun = Clock.now();
    loop {
        let left = begun.after(wanted.borrow_and_update().interval()).since(Clock.now());
        tokio::select! {
            () = sleep(left) => return,
            Ok(()) = wanted.changed() => {}
        }
    }
}
