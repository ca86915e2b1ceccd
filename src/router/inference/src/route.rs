//! The state that the inference router's tasks share.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_api::clock::Clock;
use quorate_api::inference::Outcomes;
use quorate_api::rest::InferencePod;
use quorate_router_core::Error;
use quorate_router_core::config::InferenceSide;
use quorate_router_core::connection_limit::ConnectionLimit;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::answer::ResponseClass;
use crate::body::MemoryBudget;
use crate::call::Call;
use crate::catalog::Policy;
use crate::error::Error as CallError;
use crate::judge::{Failures, Opinion};
use crate::metrics::Metrics;
use crate::pod::{Health, Pod};
use crate::table::{Affinity, NoPodReason, TICK, Table};
use crate::upstream::{Tasks, Upstream};

/// The part of a router that serves inference.
#[derive(Debug)]
pub struct InferenceRouter {
    /// The hosts in maintenance mode. Their pods get new calls only if no other pod can serve them.
    pub in_maintenance: watch::Sender<BTreeSet<String>>,
    pub(crate) config: InferenceSide,
    /// Identifies this process to the syncers.
    pub(crate) id: u64,
    pub(crate) budget: MemoryBudget,
    pub(crate) calls: Arc<ConnectionLimit>,
    pub(crate) metrics: Metrics,
    pub(crate) tasks: Tasks,
    /// Wakes the calls that wait for a pod, and the streams that may have to end because their pod is being drained.
    pub(crate) changed: Notify,
    pub(crate) report: watch::Sender<Vec<InferencePod>>,
    table: Mutex<Table<Arc<Upstream>>>,
}

/// The pod that was chosen for one attempt of a call. The attempt is in flight until this is dropped.
#[derive(Debug)]
pub(crate) struct PodAssignment {
    pub(crate) router: Arc<InferenceRouter>,
    pub(crate) address: SocketAddr,
    pub(crate) pod: Arc<str>,
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) policy: Policy,
    pub(crate) attempt_id: u64,
}

impl InferenceRouter {
    /// Starts without pods; [`watch_servers`](crate::watch_servers) adds them.
    ///
    /// # Errors
    /// If its metrics cannot be set up.
    pub fn new(config: &InferenceSide) -> Result<Arc<Self>, Error> {
        let metrics = Metrics::new().map_err(|error| Error::Config {
            field: "inference".to_owned(),
            problem: format!("cannot have metrics: {error}"),
        })?;
        Ok(Arc::new(Self {
            in_maintenance: watch::Sender::default(),
            config: config.clone(),
            id: rand::random(),
            budget: MemoryBudget::new(config.buffer_mib),
            calls: Arc::default(),
            metrics,
            tasks: Tasks {
                tracker: TaskTracker::new(),
                end: CancellationToken::new(),
            },
            changed: Notify::new(),
            report: watch::Sender::default(),
            table: Mutex::new(Table::new()),
        }))
    }

    /// The pods for the supervisors, updated every second.
    pub fn reports(&self) -> watch::Receiver<Vec<InferencePod>> {
        self.report.subscribe()
    }

    /// The inference metrics as Prometheus text.
    pub fn render_metrics(&self) -> String {
        self.metrics.render()
    }

    pub(crate) fn table(&self) -> MutexGuard<'_, Table<Arc<Upstream>>> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn with_pod<T>(
        &self,
        address: SocketAddr,
        action: impl FnOnce(&mut Pod<Arc<Upstream>>) -> T,
    ) -> Option<T> {
        self.table().pods.get_mut(&address).map(action)
    }

    pub(crate) fn assignment(
        self: &Arc<Self>,
        call: &Call,
        affinity: &mut Affinity,
        tried: &[SocketAddr],
    ) -> Result<PodAssignment, NoPodReason> {
        let mut table = self.table();
        let choice = table.choose(call, *affinity, tried)?;
        let (attempt_id, pod) = table
            .begin(choice, call, affinity, Clock.now())
            .ok_or(NoPodReason::NoPod)?;
        let mut policy = pod.policy(call).unwrap_or_default();
        policy.may_repeat &= !affinity.is_bound;
        policy.is_cached &= call.is_inference();
        Ok(PodAssignment {
            router: Arc::clone(self),
            address: choice.address,
            pod: Arc::clone(&pod.name),
            upstream: Arc::clone(&pod.handle),
            policy,
            attempt_id,
        })
    }

    /// [`Health::Down`] aborts the pod's calls. Returns whether the health has changed.
    pub(crate) fn set_health(&self, address: SocketAddr, health: Health) -> bool {
        let changed = self.with_pod(address, |pod| {
            if health != Health::Down {
                pod.silent_ticks = 0;
            }
            if pod.health == health {
                return None;
            }
            pod.set_health(health);
            pod.handle.keep_idle(matches!(health, Health::Up { .. }));
            if health == Health::Down {
                pod.handle = Arc::new(pod.handle.eject(&self.tasks));
            }
            Some(Arc::clone(&pod.name))
        });
        let Some(pod) = changed.flatten() else { return false };
        match health {
            Health::Up { is_ready } => info!(%pod, %address, is_ready, "Triton responds"),
            Health::Refusing => warn!(%pod, %address, "Triton refuses connections"),
            Health::Down => {
                warn!(%pod, %address, "Triton does not respond; ejected");
                self.metrics.ejected(&pod);
            }
        }
        true
    }
}

impl PodAssignment {
    /// Counts a response. Returns whether it shows a worker that was dead before this call could run.
    pub(crate) fn record(
        &self,
        call: &Call,
        answer: &ResponseClass,
        opinion: Opinion,
        failures: &mut Failures,
    ) -> bool {
        let (mut table, now) = (self.router.table(), Clock.now());
        table.record((self.address, self.attempt_id), answer, opinion, failures, now);
        let pod = table.pods.get_mut(&self.address);
        pod.is_some_and(|pod| pod.record(call, answer, now))
    }

    /// Resolves when the model hangs on the pod, and the call should go elsewhere.
    pub(crate) async fn hung(&self) {
        sleep(Outcomes::SLOW).await;
        loop {
            let repeat_at = self
                .router
                .with_pod(self.address, |pod| pod.in_flight.get(&self.attempt_id)?.repeat_at);
            if repeat_at.flatten().is_some_and(|at| at <= Clock.now()) {
                return;
            }
            sleep(TICK).await;
        }
    }

    pub(crate) fn connection_lost_error(&self) -> CallError {
        if self.upstream.is_ejected() {
            CallError::Ejected
        } else {
            CallError::Crashed
        }
    }
}

impl Drop for PodAssignment {
    fn drop(&mut self) {
        self.router.table().end(self.address, self.attempt_id, Clock.now());
    }
}
