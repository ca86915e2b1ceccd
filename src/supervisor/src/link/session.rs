//! One open link: frames in, newest of everything out.

use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_api::link::{FromSupervisor, LinkError, ToSupervisor, encode, receive_known, send_frame};
use quorate_api::tls::{PeerName, Role};
use quorate_model::{ClusterId, LeaseGrant, Order};
use tokio::io::{AsyncRead, AsyncWrite, split};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::{sleep, timeout};

use super::{Gate, LinkEvent, Outbox};
use crate::core::Input;
use crate::lanes::Issued;

/// A peer that says nothing for so long is gone; agents, routers and supervisors all speak several times a second.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// A peer that takes nothing for so long is gone.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a link that stands is checked for a certificate that is due.
const RENEW_EVERY: Duration = Duration::from_hours(1);

/// What is to be sent to a peer. The newest wins.
#[derive(Debug)]
pub(super) enum Sources {
    /// To an agent.
    Orders {
        /// What it shall do.
        orders: watch::Receiver<Option<Order>>,
        /// How long its primary may write.
        leases: watch::Receiver<Option<LeaseGrant>>,
    },
    /// To a router.
    Routes(watch::Receiver<Option<Issued>>),
    /// Other supervisors are told on the links that are dialled to them.
    Nothing,
}

/// How a session ended.
#[derive(Debug)]
pub(super) struct End {
    /// By a reset or an end of file.
    pub(super) reset: bool,
    /// For the log.
    pub(super) why: String,
}

impl From<LinkError> for End {
    fn from(error: LinkError) -> Self {
        Self {
            reset: error.is_closed(),
            why: error.to_string(),
        }
    }
}

/// The queues of a new session; the core gets the writing end of an agent's.
pub(super) fn queues(role: Role, cluster: &ClusterId, gate: &Gate) -> (Option<Outbox>, Sources) {
    match role {
        Role::Agent => {
            let (orders, ordered) = watch::channel(None);
            let (leases, leased) = watch::channel(None);
            let sources = Sources::Orders {
                orders: ordered,
                leases: leased,
            };
            (Some(Outbox { orders, leases }), sources)
        }
        Role::Router => {
            let clusters = gate.rules.clusters.load();
            let sources = clusters.get(cluster).map_or(Sources::Nothing, |listed| {
                Sources::Routes(gate.routes.subscribe(cluster, &listed.routes))
            });
            (None, sources)
        }
        Role::Supervisor | Role::Redis => (None, Sources::Nothing),
    }
}

/// Runs a session until one side or `ended` ends it.
///
/// Each direction is polled only when it is woken itself: ten thousand routers get a new table at the same moment, and looking at everything
/// else for each of them took as long as sending.
pub(super) async fn run(
    (cluster, peer): (&ClusterId, &PeerName),
    stream: impl AsyncRead + AsyncWrite + Send,
    sources: Sources,
    renewal: impl Fn() -> Option<String> + Send,
    core: &mpsc::Sender<Input>,
    ended: impl Future<Output = End> + Send,
) -> End {
    let (from, to) = split(stream);
    let to = Mutex::new(to);
    // Neither direction survives the other, so a frame cut in half by the end of the race harms nothing.
    let mut race = FuturesUnordered::from_iter([
        read((cluster, peer), from, core).boxed(),
        write(&to, sources).boxed(),
        renew(&to, renewal).boxed(),
        ended.boxed(),
    ]);
    race.next().await.unwrap_or_else(stopping)
}

async fn read(
    (cluster, peer): (&ClusterId, &PeerName),
    mut from: impl AsyncRead + Unpin,
    core: &mpsc::Sender<Input>,
) -> End {
    loop {
        let frame = match timeout(SILENCE_MAX, receive_known::<ToSupervisor>(&mut from)).await {
            Ok(Ok(frame)) => frame,
            Ok(Err(error)) => return error.into(),
            Err(_) => {
                return End {
                    reset: false,
                    why: format!("silent for {SILENCE_MAX:?}"),
                };
            }
        };
        if !speaks_for(peer, &frame) {
            return End {
                reset: false,
                why: "it spoke for somebody else".to_owned(),
            };
        }
        let cluster = cluster.clone();
        if core
            .send(Input::Link(LinkEvent::Frame { cluster, frame }))
            .await
            .is_err()
        {
            return stopping();
        }
    }
}

fn speaks_for(peer: &PeerName, frame: &ToSupervisor) -> bool {
    let (role, name) = match frame {
        ToSupervisor::Agent(report) => (Role::Agent, report.node.as_str()),
        ToSupervisor::Router(report) => (Role::Router, report.router.as_str()),
        ToSupervisor::Redis(opinion) => (Role::Supervisor, opinion.voter.as_str()),
        ToSupervisor::Voter(view) => (Role::Supervisor, view.voter.as_str()),
    };
    role == peer.role && name == peer.name
}

async fn write(to: &Mutex<impl AsyncWrite + Unpin>, mut sources: Sources) -> End {
    loop {
        let Ok(news) = next(&mut sources).await else {
            return stopping();
        };
        if let Some(frame) = news
            && let Err(end) = send(to, frame).await
        {
            return end;
        }
    }
}

/// Offers the peer the renewal of its certificate. A peer that takes it dials anew.
async fn renew(to: &Mutex<impl AsyncWrite + Unpin>, renewal: impl Fn() -> Option<String>) -> End {
    loop {
        let offer = renewal().map(|pem| frame(&FromSupervisor::Certificate(pem)));
        if let Some(frame) = offer
            && let Err(end) = send(to, frame).await
        {
            return end;
        }
        sleep(RENEW_EVERY).await;
    }
}

async fn send(to: &Mutex<impl AsyncWrite + Unpin>, frame: Result<Bytes, LinkError>) -> Result<(), End> {
    let (frame, mut to) = (frame?, to.lock().await);
    let sent = timeout(SEND_TIMEOUT, send_frame(&mut *to, &frame)).await;
    Ok(sent.map_err(|_| End {
        reset: false,
        why: format!("took nothing for {SEND_TIMEOUT:?}"),
    })??)
}

/// Waits for news. Orders go first.
async fn next(sources: &mut Sources) -> Result<Option<Result<Bytes, LinkError>>, watch::error::RecvError> {
    match sources {
        Sources::Orders { orders, leases } => tokio::select! {
            biased;
            changed = orders.changed() => {
                changed?;
                Ok(orders.borrow_and_update().clone().map(|order| frame(&FromSupervisor::Order(order))))
            }
            changed = leases.changed() => {
                changed?;
                Ok(leases.borrow_and_update().clone().map(|lease| frame(&FromSupervisor::Lease(lease))))
            }
        },
        Sources::Routes(routes) => {
            routes.changed().await?;
            Ok(routes
                .borrow_and_update()
                .as_ref()
                .map(|issued| Ok(issued.frame.clone())))
        }
        Sources::Nothing => std::future::pending().await,
    }
}

fn frame(message: &FromSupervisor) -> Result<Bytes, LinkError> {
    encode(message).map(Bytes::from)
}

/// The supervisor ends, or the peer has a newer link.
pub(super) fn stopping() -> End {
    End {
        reset: false,
        why: "replaced or stopping".to_owned(),
    }
}
