//! The control plane of a Redis or SeaweedFS agent: it sends reports, receives orders, and serves health and metrics.
//! The server keeps running without it.
//!
//! The agent stores the latest order on disk, and ranks orders by their Raft log index. Supervisors also send renewed
//! certificates over the link.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use axum::http::StatusCode;
use quorate_api::clock::Clock;
use quorate_api::link::{FromSupervisor, Hello, Peer, ToSupervisor, encode};
use quorate_api::log_limit::LogLimit;
use quorate_api::tls::{Role, Tls, reload_periodically};
use quorate_api::uplink::{Frame, Link};
use quorate_model::agent::{AutomationBlocker, HostProbe, LinkProbe, ProcessState};
use quorate_model::{ClusterId, UnixMillis};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::endpoints::{self, Scrape};
use super::error::ServeError;
use super::links::LinkProber;
use super::options::{LinkOptions, NodeOptions};
use super::orders::{Order, Orders};
use super::probe::Prober;

/// An unchanged report is repeated after this time.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Time for the links to send the last report before the agent exits.
const LINGER: Duration = Duration::from_millis(20);
/// Capacity of the queue of received orders.
const ORDERS_MAX: usize = 16;
/// Minimum interval between log lines about stale orders.
const LOG_STALE_EVERY: Duration = Duration::from_secs(60);

/// An engine's report, and the engine-specific parts of the supervisor link.
pub(crate) trait Report: Clone + Default + PartialEq + Send + Sync + 'static {
    type Order: Order;
    /// The role in the agent's certificate.
    const ROLE: Role;

    fn new(node: String, host: String) -> Self;
    fn peer(&self, cluster: &str) -> Peer;
    fn into_frame(self, server: ProcessState, order_index: Option<u64>, host_probe: HostProbe) -> ToSupervisor;
    fn order(frame: FromSupervisor) -> Option<Self::Order>;
    /// The pause or other setting in `order` that forbids this node's automatic actions at `now`, if any.
    fn automation_blocker(&self, order: &Self::Order, now: UnixMillis) -> Option<AutomationBlocker>;
    /// Records the engine's own metrics.
    fn collect(&self, scrape: &Scrape);
}

/// One agent, as supervisors and monitoring see it.
pub(crate) struct Node<R: Report> {
    status: watch::Sender<(ProcessState, R)>,
    starts: AtomicU64,
    supervision: Option<Supervision<R::Order>>,
    options: NodeOptions,
}

/// The state that exists only when the agent has supervisors.
struct Supervision<O> {
    tls: Arc<Tls>,
    /// A renewal exists only in the agent's memory. It would hide the expiry of a certificate that the server reads from disk.
    adopts_renewals: bool,
    state_dir: PathBuf,
    orders: Orders<O>,
    prober: Prober,
    link_prober: LinkProber,
    linked: Arc<AtomicU64>,
}

impl<R: Report> Node<R> {
    /// Loads the certificate and the stored order. `data_dir` is the default state directory. With supervisors, the
    /// disks of the `probed` directories are probed.
    pub(crate) fn open(
        options: NodeOptions,
        data_dir: &Path,
        probed: &[PathBuf],
        server_has_tls: bool,
    ) -> Result<Arc<Self>, ServeError> {
        let (mut report, mut supervision) = (R::default(), None);
        if let Some(link) = &options.link {
            let (tls, node) = link.identity(R::ROLE)?;
            let state_dir = link.state_dir.as_deref().unwrap_or(data_dir);
            report = R::new(node, link.host());
            supervision = Some(Supervision {
                tls,
                adopts_renewals: !server_has_tls,
                state_dir: state_dir.to_owned(),
                orders: Orders::load(state_dir, &link.tier, &link.cluster),
                prober: Prober::start(probed).map_err(ServeError::DiskProbe)?,
                link_prober: LinkProber::default(),
                linked: Arc::default(),
            });
        }
        Ok(Arc::new(Self {
            status: watch::Sender::new((ProcessState::Waiting, report)),
            starts: AtomicU64::new(0),
            supervision,
            options,
        }))
    }

    /// Whether the status has any reader. If not, the server need not be probed.
    pub(crate) const fn is_monitored(&self) -> bool {
        self.supervision.is_some() || self.options.metrics_listen.is_some()
    }

    /// The link probe's recent attempts to reach the host of `address`.
    pub(crate) fn link_to(&self, address: &str) -> Option<LinkProbe> {
        let links = self.supervision.as_ref()?.link_prober.results();
        links.into_iter().find(|it| it.peer == LinkProbe::host_of(address))
    }

    /// Sets the addresses whose hosts the link probe connects to. `own` is this server's address, as it is reported.
    pub(crate) fn probe_links(&self, own: &str, addresses: impl IntoIterator<Item = String>) {
        if let Some(supervision) = &self.supervision {
            supervision.link_prober.set_targets(own, addresses);
        }
    }

    /// None for a standalone agent.
    pub(crate) fn state_dir(&self) -> Option<&Path> {
        Some(&self.supervision.as_ref()?.state_dir)
    }

    /// The order in force.
    pub(crate) fn order(&self) -> R::Order {
        self.supervision
            .as_ref()
            .map(|it| it.orders.current())
            .unwrap_or_default()
    }

    /// The pause or other setting that currently forbids automatic action, if any.
    pub(crate) fn automation_blocker(&self) -> Option<AutomationBlocker> {
        self.status.borrow().1.automation_blocker(&self.order(), Clock.unix())
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut R)) {
        self.status.send_if_modified(|(_, report)| {
            let before = report.clone();
            change(report);
            *report != before
        });
    }

    pub(crate) fn status(&self) -> R {
        self.status.borrow().1.clone()
    }

    pub(crate) fn state(&self) -> ProcessState {
        self.status.borrow().0
    }

    pub(crate) fn set_state(&self, new: ProcessState) {
        self.status
            .send_if_modified(|(state, _)| std::mem::replace(state, new) != new);
    }

    /// Records that a server process was started.
    pub(crate) fn started(&self) {
        self.starts.fetch_add(1, Relaxed);
        self.set_state(ProcessState::Starting);
    }

    /// Records the result of a probe.
    pub(crate) fn probed(&self, found: ProcessState) {
        match (self.state(), found) {
            (ProcessState::Stopping, _)
            | (ProcessState::Starting | ProcessState::Loading, ProcessState::Unresponsive) => {}
            _ => self.set_state(found),
        }
    }

    /// Runs the links and endpoints for as long as `work` takes.
    pub(crate) async fn serve<T>(
        self: &Arc<Self>,
        work: impl Future<Output = Result<T, ServeError>>,
    ) -> Result<T, ServeError> {
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let _stop_at_the_end = stop.clone().drop_guard();
        if let Some(address) = self.options.metrics_listen {
            let listener = TcpListener::bind(address).await;
            let listener = listener.map_err(|source| ServeError::Listen { address, source })?;
            let (probed, scraped) = (self.clone(), self.clone());
            let collect = move |scrape: &Scrape| scraped.collect(scrape);
            tasks.spawn(endpoints::serve(
                listener,
                move || readiness(probed.state()),
                collect,
                stop.clone(),
            ));
        }
        let (Some(supervision), Some(link)) = (&self.supervision, &self.options.link) else {
            return work.await;
        };
        let (frames, (sender, inbox)) = (watch::Sender::new(None), mpsc::channel(ORDERS_MAX));
        tasks.spawn(reload_periodically(supervision.tls.clone(), stop.clone()));
        for address in &link.supervisors {
            let (tls, adopts_renewals) = (supervision.tls.clone(), supervision.adopts_renewals);
            let translate = move |frame: FromSupervisor| {
                if adopts_renewals && let FromSupervisor::Certificate(pem) = &frame {
                    tls.install_renewal(pem);
                }
                R::order(frame)
            };
            let link = Link {
                address: address.clone(),
                hello: self.hello(link),
                restart: link.process.restart.clone(),
                tls: supervision.tls.clone(),
                reports: frames.subscribe(),
                translate: Box::new(translate),
                events: sender.clone(),
                renewed: supervision.tls.changes(),
                links_up: supervision.linked.clone(),
            };
            tasks.spawn(link.run(stop.clone()));
        }
        let work = async {
            let outcome = work.await;
            tokio::join!(supervision.orders.file.flush(), sleep(LINGER));
            outcome
        };
        tokio::select! {
            outcome = work => outcome,
            never = self.report(supervision, &frames) => never,
            never = Box::pin(supervision.link_prober.run()) => never,
            never = supervision.receive(inbox) => never,
            never = supervision.orders.file.keep_saved() => never,
        }
    }

    fn hello(&self, link: &LinkOptions) -> Hello {
        let peer = self.status.borrow().1.peer(&link.cluster);
        link.process.hello(ClusterId::new(link.tier.as_str()), peer)
    }

    async fn report(&self, supervision: &Supervision<R::Order>, frames: &watch::Sender<Option<Frame>>) -> ! {
        let mut status = self.status.subscribe();
        loop {
            let (state, report) = status.borrow_and_update().clone();
            match encode(&report.into_frame(state, supervision.saved_index(), supervision.host_probe(state))) {
                Ok(frame) => drop(frames.send_replace(Some(Arc::new(frame)))),
                Err(error) => tracing::error!(%error, "cannot encode the report"),
            }
            let _changed_or_due = timeout(REPORT_EVERY, status.changed()).await;
        }
    }

    fn collect(&self, scrape: &Scrape) {
        let (current, report) = self.status.borrow().clone();
        for state in ProcessState::ALL {
            let labels = [("state", state.as_str().to_owned())];
            scrape.sample(
                "quorate_agent_server_state",
                "1 for the state of the server's process.",
                &labels,
                (state == current).into(),
            );
        }
        scrape.counter(
            "quorate_agent_server_starts_total",
            "Server processes that this agent has started.",
            self.starts.load(Relaxed),
        );
        scrape.gauge(
            "quorate_agent_paused",
            "Whether a pause, maintenance mode or `repair: manual` forbids automatic action.",
            self.automation_blocker().is_some().into(),
        );
        report.collect(scrape);
        let Some(supervision) = &self.supervision else { return };
        scrape.certificate(&supervision.tls);
        scrape.gauge(
            "quorate_agent_supervisors_linked",
            "Supervisors that this agent has a link to.",
            supervision.linked.load(Relaxed),
        );
        if let Some(index) = supervision.saved_index() {
            scrape.gauge("quorate_agent_order_index", "Log index of the order on disk.", index);
        }
    }
}

impl<O: Order> Supervision<O> {
    fn saved_index(&self) -> Option<u64> {
        self.orders.file.saved().borrow().order.as_ref().map(O::index)
    }

    /// The backlog of a hung server fills, and its kernel then drops the peers' probes. Without links of its own, this
    /// host is not judged.
    fn host_probe(&self, server: ProcessState) -> HostProbe {
        let mut probe = self.prober.result();
        if !matches!(server, ProcessState::Frozen | ProcessState::Unresponsive) {
            probe.links = self.link_prober.results();
        }
        probe
    }

    async fn receive(&self, mut inbox: mpsc::Receiver<O>) -> ! {
        let log = LogLimit::new(LOG_STALE_EVERY);
        while let Some(order) = inbox.recv().await {
            let index = order.index();
            if let Err(current) = self.orders.accept(order)
                && log.due((), Clock.now()).is_some()
            {
                tracing::warn!(
                    "refused a stale order: its log index is {index}, and the stored one has {current}. Only if all supervisors \
                     have lost their data, delete `{}` and restart the agent",
                    self.orders.file.path().display()
                );
            }
        }
        std::future::pending().await
    }
}

/// Readiness is local. A new cluster can be formed only from ready servers, and a lost quorum must not take any out of service.
fn readiness(state: ProcessState) -> (StatusCode, String) {
    if state == ProcessState::Running {
        return (StatusCode::OK, "ready\n".to_owned());
    }
    (
        StatusCode::SERVICE_UNAVAILABLE,
        format!("not ready: the server's state is `{}`\n", state.as_str()),
    )
}
