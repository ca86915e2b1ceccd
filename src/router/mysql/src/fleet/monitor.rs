//! Polls every server's position over a connection of the router's service account.
//!
//! ```text
//!   route table changed ──► apply_route ──► one watcher per node: connect ──► poll, sleep, poll, …
//!                                             ▲            │ the connection broke, or the position went back
//!                                             └── backoff ◄┘ forget the server's position
//! ```
//! Without a service account no lag is known, so no reads go to replicas.

use std::collections::BTreeMap;
use std::future::pending;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::mariadb::Endpoint;
use quorate_model::{Epoch, Moment, NodeId};
use quorate_router_core::config::{Config, LiveConfig};
use quorate_router_core::connections::Connections;
use quorate_router_core::fleet_metrics::{MonitorFailure, Replicas};
use quorate_router_core::metrics::Metrics;
use quorate_router_core::route::{Access, Route};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::choose::{Ineligible, ReadRequest, check_eligible};
use super::lag::{PollSample, PrimaryHistory};
use super::position::{INDEX_QUERY, POLL_QUERY, PollResult, Role, parse, parse_index};
use super::positions::{Fleet, Load, Server};
use super::registry::Registry;
use crate::agent_proxy::RouterIdentity;
use crate::auth::service::{ServiceConnection, ServiceError, ServiceLogin};

/// Initial and maximum backoff after a failure.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// Timeout of a login or a query. A slower server gets no reads, and the monitor reconnects.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// A node counts as unresponsive once a request is unanswered for this long. New reads avoid it from about the same
/// time.
const OVERDUE: Duration = Duration::from_millis(400);
/// How often an overdue request is compared with the other servers' answers.
const OVERDUE_RECHECK: Duration = Duration::from_millis(50);
/// How often a replica that has left the table is checked while clients still have connections to it.
const UNLISTED_EVERY: Duration = Duration::from_secs(5);
/// How often gauges are set.
const GAUGES_EVERY: Duration = Duration::from_secs(1);

/// The monitor's dependencies.
pub struct Monitor {
    /// The servers to poll.
    pub fleet: Arc<Fleet>,
    /// The open connections, by epoch.
    pub connections: Arc<Connections>,
    /// Connects to the agents.
    pub router_identity: Arc<RouterIdentity>,
    /// The client sessions.
    pub registry: Arc<Registry>,
    /// The configuration, including `service` and `reads`.
    pub config: LiveConfig,
    /// The router's metrics.
    pub metrics: Arc<Metrics>,
    /// The time of each measurement.
    pub clock: Clock,
}

/// The target of one watcher. A change of epoch, address or role restarts the watcher.
#[derive(Debug, Clone, PartialEq, Eq)]
struct WatchTarget {
    endpoint: Endpoint,
    epoch: Epoch,
    role: Role,
}

/// Watchers by node.
#[derive(Debug, Default)]
struct Watchers {
    running: BTreeMap<NodeId, (WatchTarget, CancellationToken)>,
    tasks: TaskTracker,
}

/// The monitor and what its watchers share.
struct Shared {
    monitor: Monitor,
    primary_history: Mutex<PrimaryHistory>,
}

/// The failure that makes a watcher reconnect.
struct PollFailure {
    cause: MonitorFailure,
    why: String,
    /// Whether the server did not answer at all, or could not be reached.
    is_unresponsive: bool,
}

impl Monitor {
    /// Applies each route table and polls its servers until `stop`.
    pub async fn run(self, mut routes: watch::Receiver<Route>, stop: CancellationToken) {
        if self.config.load().service.is_none() {
            tracing::warn!("no `service` account is configured: replicas are not read, because their lag is not known");
        }
        let shared = Arc::new(Shared {
            monitor: self,
            primary_history: Mutex::default(),
        });
        let mut watchers = Watchers::default();
        routes.mark_changed();
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                changed = routes.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    let route = routes.borrow_and_update().clone();
                    shared.apply_route(&route, &mut watchers, &stop);
                }
                () = sleep(GAUGES_EVERY) => shared.set_gauges(),
            }
        }
        watchers.tasks.close();
        watchers.running.values().for_each(|(_, stop)| stop.cancel());
        watchers.tasks.wait().await;
    }
}

impl Shared {
    fn apply_route(self: &Arc<Self>, route: &Route, watchers: &mut Watchers, stop: &CancellationToken) {
        let Some(table) = route.table() else {
            return;
        };
        let now = self.monitor.clock.now();
        if table.writable.is_some() {
            self.primary_history().resume_clock(now);
        } else {
            self.primary_history().stop_clock(now);
        }
        self.monitor.fleet.read_index.apply_route_table(table, now);
        let previous_view = Arc::clone(&self.monitor.fleet.view());
        self.monitor.fleet.apply_route_table(table);
        let watch = |endpoint: &Endpoint, role| WatchTarget {
            endpoint: endpoint.clone(),
            epoch: table.epoch,
            role,
        };
        let replicas = table.readable.iter().map(|endpoint| watch(endpoint, Role::Replica));
        let primary = table.writable.iter().map(|endpoint| watch(endpoint, Role::Primary));
        // The primary comes last, so that a node listed twice is watched as the primary.
        let wanted: BTreeMap<_, _> = replicas
            .chain(primary)
            .map(|watch| (watch.endpoint.node.clone(), watch))
            .collect();
        watchers.running.retain(|node, (watch, watching)| {
            let is_unchanged = wanted.get(node) == Some(watch);
            if !is_unchanged {
                watching.cancel();
            }
            let is_unlisted = !is_unchanged && watch.role == Role::Replica && watch.epoch == table.epoch;
            if let Some(server) = previous_view.server(node).filter(|_| is_unlisted) {
                let unlisted = self.clone().watch_unlisted(watch.clone(), server.load.clone());
                watchers.tasks.spawn(stop.clone().run_until_cancelled_owned(unlisted));
            }
            is_unchanged
        });
        for (node, watch) in wanted {
            watchers.running.entry(node).or_insert_with(|| {
                let stop = stop.child_token();
                watchers
                    .tasks
                    .spawn(self.clone().keep_watching(watch.clone(), stop.clone()));
                (watch, stop)
            });
        }
    }

    /// Watches one node until `stop` or the end of the epoch.
    async fn keep_watching(self: Arc<Self>, watch: WatchTarget, stop: CancellationToken) {
        let mut backoff = BACKOFF.0;
        let mut unresponsive_since = None;
        loop {
            let Some(guard) = self.monitor.connections.enter(watch.epoch) else {
                return;
            };
            let failure = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = guard.ended() => return,
                failure = self.watch(&watch, &mut backoff) => failure,
            };
            drop(guard);
            if watch.role == Role::Primary {
                let now = self.monitor.clock.now();
                self.monitor
                    .fleet
                    .read_index
                    .failed(watch.epoch, !failure.is_unresponsive, now);
            }
            if failure.is_unresponsive {
                self.close_if_unresponsive(&watch, backoff, &mut unresponsive_since);
            } else {
                unresponsive_since = None;
            }
            self.monitor.metrics.fleet.monitor_failed(failure.cause);
            let node = &watch.endpoint.node;
            if failure.is_unresponsive && matches!(failure.cause, MonitorFailure::Query) {
                // If the next dial fails too, clients have waited since this query was sent.
                let sent = self.monitor.clock.now().before(REPLY_TIMEOUT);
                let why = format!("{}: {}", watch.endpoint.door, failure.why);
                self.monitor.router_identity.dial_failures.record(node, Some(why), sent);
            }
            if let Some(server) = self.server(node) {
                // The server process may have been replaced, so its known position is no longer valid.
                self.monitor.fleet.invalidate(&server);
                server.load.failed(self.monitor.clock.now());
            }
            // Warn once per outage, at the second failure: an epoch's first attempt often precedes the opening of the
            // proxy. A successful poll resets the backoff.
            if backoff == BACKOFF.0 * 2 {
                tracing::warn!(%node, why = failure.why, "position cannot be read; the node is not read from meanwhile");
            } else {
                tracing::debug!(%node, why = failure.why, "position cannot be read");
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep(backoff) => {}
            }
            backoff = (backoff * 2).min(BACKOFF.1);
        }
    }

    /// Closes the connections to a node that stays unresponsive.
    ///
    /// If no failover is possible, a hung primary keeps its epoch, and its running statements get the same error as new
    /// ones. Without supervisors a hung replica stays in the route table, but its reads must still move.
    fn close_if_unresponsive(&self, watch: &WatchTarget, backoff: Duration, unresponsive_since: &mut Option<Moment>) {
        let (monitor, node, now) = (&self.monitor, &watch.endpoint.node, self.monitor.clock.now());
        // A successful poll resets the backoff, so the initial value marks a new outage.
        let since = match *unresponsive_since {
            Some(since) if backoff != BACKOFF.0 => since,
            _ => *unresponsive_since.insert(now),
        };
        if watch.role == Role::Replica && now.since(since) > REPLY_TIMEOUT * 2 {
            monitor.connections.close_clients_on(watch.epoch, node);
        }
        if watch.role == Role::Primary && now.since(since) > monitor.config.load().limits.hold_wait() {
            if monitor.connections.has_clients_on(watch.epoch, node) {
                tracing::warn!(%node, "the primary is unresponsive: its statements are aborted");
                // The first failed poll had waited for its timeout.
                let outcomes = &monitor.router_identity.outcomes;
                outcomes.delayed(since.before(REPLY_TIMEOUT), now);
                monitor.connections.close_clients_on(watch.epoch, node);
            }
            *unresponsive_since = None;
        }
    }

    /// Watches a replica that has left the route table, and closes its connections if it hangs. A replica that only
    /// lags finishes its reads; a hung one never does, and its kernel keeps the connections alive.
    async fn watch_unlisted(self: Arc<Self>, WatchTarget { endpoint, epoch, .. }: WatchTarget, load: Arc<Load>) {
        let (monitor, node) = (&self.monitor, &endpoint.node);
        let mut was_unresponsive = false;
        while self.server(node).is_none() && monitor.connections.has_clients_on(epoch, node) {
            let Some(account) = account(&monitor.config.load()) else {
                return;
            };
            let login = ServiceConnection::connect(
                &monitor.router_identity,
                &endpoint,
                epoch,
                Access::Read,
                &account,
                REPLY_TIMEOUT,
            );
            was_unresponsive = match self.with_stall_detection(&load, login).await.map(drop) {
                Err(error) if error.is_unresponsive() || error.is_unreachable() || error.is_tls_failure() => {
                    if was_unresponsive {
                        tracing::warn!(%node, "a replica does not answer: its connections are closed");
                        return monitor.connections.close_clients_on(epoch, node);
                    }
                    // Retrying an immediate connection failure at once would prove too little.
                    if !error.is_unresponsive() {
                        sleep(REPLY_TIMEOUT).await;
                    }
                    true
                }
                // A server that refuses the login is alive, but may still hang later.
                Ok(()) | Err(_) => {
                    sleep(UNLISTED_EVERY).await;
                    false
                }
            };
        }
    }

    /// Connects and polls until something fails.
    async fn watch(&self, watch: &WatchTarget, backoff: &mut Duration) -> PollFailure {
        let monitor = &self.monitor;
        let failure = |cause, why: String| PollFailure {
            cause,
            why,
            is_unresponsive: false,
        };
        let failed = |cause, error: &ServiceError| PollFailure {
            cause,
            why: error.to_string(),
            is_unresponsive: error.is_unresponsive() || error.is_unreachable(),
        };
        let Some(account) = account(&monitor.config.load()) else {
            return failure(MonitorFailure::Connect, "no `service` account is configured".to_owned());
        };
        let access = match watch.role {
            Role::Primary => Access::Write,
            Role::Replica => Access::Read,
        };
        let connected = ServiceConnection::connect(
            &monitor.router_identity,
            &watch.endpoint,
            watch.epoch,
            access,
            &account,
            REPLY_TIMEOUT,
        )
        .await;
        let mut service = match connected {
            Ok(service) => service,
            Err(error) => return failed(MonitorFailure::Connect, &error),
        };
        let mut liveness_guard = None;
        loop {
            // Fetched before the query, so that the reply cannot be credited to a later `Server` of the same node.
            let Some(server) = self.server(&watch.endpoint.node) else {
                return failure(MonitorFailure::Query, "it left the route table".to_owned());
            };
            let (known, sent_at) = (server.applied(), monitor.clock.now());
            let rows = match self
                .with_stall_detection(&server.load, service.rows(&POLL_QUERY, REPLY_TIMEOUT))
                .await
            {
                Ok(rows) => rows,
                Err(error) => return failed(MonitorFailure::Query, &error),
            };
            let now = monitor.clock.now();
            let Some(answer) = parse(&rows, watch.role, sent_at) else {
                return failure(MonitorFailure::Query, "its answer has no position".to_owned());
            };
            if answer.reading.sequence < known {
                let why = format!("it was at {known} and is at {} now", answer.reading.sequence);
                return failure(MonitorFailure::PositionRegressed, why);
            }
            server.load.record_latency(now.since(sent_at));
            liveness_guard
                .get_or_insert_with(|| server.load.liveness.begin())
                .polled(sent_at);
            self.record_poll(watch, &server, answer);
            *backoff = BACKOFF.0;
            if let Err(error) = self.until_next_poll(watch, &server, &mut service).await {
                return failed(MonitorFailure::Query, &error);
            }
        }
    }

    /// Runs a request to a node, and notifies the node's reads if it is overdue. That requires a reply from another
    /// server: otherwise the router itself is stalled or partitioned, and the reads have no alternative.
    async fn with_stall_detection<T>(
        &self,
        load: &Arc<Load>,
        request: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        let (fleet, now) = (&self.monitor.fleet, self.monitor.clock.now());
        let since = load.stall_detector.requested(now);
        let answered_later = |server: &Arc<Server>| {
            !Arc::ptr_eq(&server.load, load) && server.lag().is_some_and(|lag| lag.at > since.after(OVERDUE / 2))
        };
        let report = async {
            sleep(OVERDUE.saturating_sub(now.since(since))).await;
            while !fleet.view().servers().any(answered_later) {
                sleep(OVERDUE_RECHECK).await;
            }
            load.stall_detector.confirm();
            pending().await
        };
        let result = tokio::select! {
            biased;
            result = request => result,
            never = report => never,
        };
        if !result
            .as_ref()
            .is_err_and(|it| it.is_unresponsive() || it.is_unreachable())
        {
            load.stall_detector.answered();
        }
        result
    }

    /// Serves requests for the read index until the next poll is due.
    async fn until_next_poll(
        &self,
        watch: &WatchTarget,
        server: &Server,
        service: &mut ServiceConnection,
    ) -> Result<(), ServiceError> {
        let (index, clock) = (&self.monitor.fleet.read_index, self.monitor.clock);
        let mut due = pin!(sleep(self.monitor.config.load().reads.monitor_interval()));
        loop {
            tokio::select! {
                biased;
                () = &mut due => return Ok(()),
                () = server.load.liveness.poll_requested() => return Ok(()),
                () = index.requested(), if watch.role == Role::Primary => {}
            }
            let sent = clock.now();
            // The poll reports a reply without a position.
            let Some(sequence) = parse_index(&service.rows(INDEX_QUERY, REPLY_TIMEOUT).await?) else {
                return Ok(());
            };
            index.sampled(watch.epoch, sent, sequence, clock.now());
        }
    }

    fn record_poll(&self, watch: &WatchTarget, server: &Server, answer: PollResult) {
        let reading = answer.reading;
        let now = self.monitor.clock.now();
        let lag = match watch.role {
            Role::Primary => {
                self.primary_history().record_poll(watch.epoch, reading);
                self.monitor.fleet.acknowledged(reading.sequence);
                let index = &self.monitor.fleet.read_index;
                index.sampled(watch.epoch, reading.sent_at, reading.sequence, now);
                Some(Duration::ZERO)
            }
            Role::Replica => self.replica_lag(reading, now),
        };
        server.advance_applied(reading.sequence);
        server.set_defaults(answer.defaults);
        let became_known = server.lag().is_none() && lag.is_some();
        server.set_lag(lag, now);
        if became_known {
            self.monitor.fleet.notify_changed();
        }
    }

    /// A replica's lag. It stops growing while the primary is lost, but only if the router reaches a majority of the
    /// supervisors: otherwise it might miss the next primary.
    fn replica_lag(&self, reading: PollSample, now: Moment) -> Option<Duration> {
        let fleet = &self.monitor.fleet;
        if !fleet.view().primary_lost {
            return self.primary_history().lag(reading, now);
        }
        if fleet.supervisors.receiver_count() * 2 > self.monitor.config.load().supervisors.len() {
            return self.primary_history().final_lag(reading);
        }
        // Without an open epoch the clock of the primary's history is stopped, so the lag is unknown.
        let open = fleet.view().primary.is_some();
        self.primary_history().lag(reading, now).filter(|_| open)
    }

    fn set_gauges(&self) {
        let view = self.monitor.fleet.view();
        let config = self.monitor.config.load();
        let request = ReadRequest::unconstrained(self.monitor.clock.now(), &config.reads);
        let mut count = Replicas::default();
        for server in &view.replicas {
            match check_eligible(server, &request) {
                Ok(()) => count.eligible += 1,
                Err(Ineligible::Lag { .. }) => count.lagging += 1,
                Err(Ineligible::LagUnknown) => count.unknown += 1,
                Err(Ineligible::Failed) => count.failed += 1,
            }
            let lag = server.lag().map_or(Duration::ZERO, |measured| measured.lag);
            count.lag_max = count.lag_max.max(lag);
        }
        self.monitor.metrics.fleet.replicas(count);
        self.monitor.metrics.fleet.sessions(self.monitor.registry.count());
    }

    fn server(&self, node: &NodeId) -> Option<Arc<Server>> {
        self.monitor.fleet.view().server(node).cloned()
    }

    fn primary_history(&self) -> MutexGuard<'_, PrimaryHistory> {
        self.primary_history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn account(config: &Config) -> Option<ServiceLogin> {
    config.service.as_ref().map(|service| ServiceLogin {
        user: service.user.clone(),
        password_file: service.password_file.clone(),
    })
}
