//! The listener for links.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::link::{Hello, LinkError, RefusalCode, Welcome, receive, send};
use quorate_api::preauth_limit::{PreAuthLimiter, PreAuthLimits};
use quorate_api::tls::{Certificate, Role};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use super::frame_writer::End;
use super::greet::Identity;
use super::{LinkContext, LinkEvent, LiveLink, session, thread};
use crate::mariadb::core::Input;

/// The limit on links other than routers': enough for a thousand clusters of three nodes.
const SERVERS_MAX: usize = 4096;
/// The separate limit on routers' links. There is one router beside each application.
const ROUTERS_MAX: usize = 16_384;
/// The limit on unauthenticated connections. After a restart all peers connect at once, and many may share one address.
const PRE_AUTH_LIMITS: PreAuthLimits = PreAuthLimits {
    total: 512,
    per_address: 256,
};
/// Timeout for the TLS handshake and the greeting (the peer's `Hello` and the `Welcome` reply). It bounds how long a
/// silent peer counts against `PRE_AUTH_LIMITS`.
const GREETING_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failed accept, which usually means that file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts links on a dedicated thread until `stop`. Links of MariaDB agents and supervisors then move to the caller's
/// thread.
///
/// # Errors
/// If the thread does not start.
pub(crate) fn listen(
    listener: std::net::TcpListener,
    context: LinkContext,
    tasks: &TaskTracker,
    stop: CancellationToken,
) -> io::Result<()> {
    let core_runtime = Handle::current();
    thread::spawn(listener, tasks, |listener| {
        accept(listener, Arc::new(context), core_runtime, tasks.clone(), stop)
    })
}

async fn accept(
    listener: TcpListener,
    context: Arc<LinkContext>,
    core_runtime: Handle,
    tasks: TaskTracker,
    stop: CancellationToken,
) {
    let servers = Arc::new(Semaphore::new(SERVERS_MAX));
    let routers = Arc::new(Semaphore::new(ROUTERS_MAX));
    let pre_auth = PreAuthLimiter::new(PRE_AUTH_LIMITS);
    let acceptor = TlsAcceptor::from(context.tls.server_mutual());
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(%error, "cannot accept a link");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Some(pre_auth_permit) = pre_auth.admit(from.ip()) else {
            debug!(%from, "link dropped: too many unauthenticated connections");
            continue;
        };
        let (context, acceptor, stop) = (context.clone(), acceptor.clone(), stop.clone());
        let (servers, routers) = (servers.clone(), routers.clone());
        let (core_runtime, tracker) = (core_runtime.clone(), tasks.clone());
        tasks.spawn(async move {
            let greeted = tokio::select! {
                greeted = timeout(GREETING_TIMEOUT, greet(&context, &acceptor, stream)) => greeted,
                () = pre_auth_permit.evicted() => return debug!(%from, "link dropped: idle while other connections wait"),
            };
            match greeted {
                Ok(Ok((hello, identity, certificate, mut stream))) => {
                    pre_auth_permit.mark_authenticated();
                    let is_router = certificate.holder.role == Role::Router;
                    let permits = if is_router { routers } else { servers };
                    let Ok(permit) = permits.try_acquire_owned() else {
                        return warn!(peer = %certificate.holder, "link dropped: too many peers of this role are linked");
                    };
                    let runs_on_core = matches!(certificate.holder.role, Role::Agent | Role::Supervisor);
                    let link = async move {
                        if runs_on_core && let Err(error) = thread::move_to_current_runtime(stream.get_mut().0) {
                            warn!(%error, peer = %certificate.holder, "the link stays on the routers' thread");
                        }
                        run(&context, hello, identity, certificate, stream, &stop).await;
                        drop(permit);
                    };
                    tracker.spawn_on(link, &if runs_on_core { core_runtime } else { Handle::current() });
                }
                Ok(Err(error @ GreetError::Refused { .. })) => warn!(%from, %error, "link refused"),
                // Port scanners and plaintext probes end here. A peer with a wrong certificate logs the error itself.
                Ok(Err(error)) => debug!(%from, error = %chain(&error), "link dropped"),
                Err(_) => debug!(%from, "link dropped: no greeting in time"),
            }
        });
    }
}

/// Why a link was not opened.
#[derive(Debug, thiserror::Error)]
enum GreetError {
    #[error("TLS failed")]
    Handshake(#[source] io::Error),
    #[error(transparent)]
    Name(#[from] quorate_api::tls::TlsError),
    #[error("the greeting failed")]
    Link(#[from] LinkError),
    #[error("{code:?}: {why}")]
    Refused { code: RefusalCode, why: String },
}

/// Authenticates the peer and sends a refusal if needed. [`run`] sends the welcome.
async fn greet(
    context: &LinkContext,
    acceptor: &TlsAcceptor,
    stream: TcpStream,
) -> Result<(Hello, Identity, Certificate, TlsStream<TcpStream>), GreetError> {
    stream.set_nodelay(true).map_err(GreetError::Handshake)?;
    let mut stream = acceptor.accept(stream).await.map_err(GreetError::Handshake)?;
    let certificate = Certificate::read(stream.get_ref().1.peer_certificates().unwrap_or_default())?;
    let hello: Hello = receive(&mut stream).await?;
    match context.rules.identify(&hello, &certificate) {
        Ok(identity) => Ok((hello, identity, certificate, stream)),
        Err((code, why)) => {
            send(&mut stream, &Welcome::Refused { code, why: why.clone() }).await?;
            Err(GreetError::Refused { code, why })
        }
    }
}

async fn run(
    context: &LinkContext,
    hello: Hello,
    Identity { cluster, peer }: Identity,
    certificate: Certificate,
    mut stream: TlsStream<TcpStream>,
    stop: &CancellationToken,
) {
    let id = context.ids.fetch_add(1, Ordering::Relaxed);
    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
    let due = certificate.validity.is_due(Clock.unix());
    let _shown = context.certificates.register(id, certificate);
    let _registered = context.components.register(
        id,
        &Hello {
            cluster: cluster.clone(),
            ..hello
        },
    );
    let stop = stop.child_token();
    let (outbox, sources) = session::queues(peer.role, id, &cluster, context);
    let live = LiveLink::new(id, stop.clone(), outbox, due, hello.nonce);
    if context
        .core
        .send(Input::Link(LinkEvent::Up {
            cluster: cluster.clone(),
            peer: peer.clone(),
            live,
        }))
        .await
        .is_err()
    {
        return;
    }
    // Welcome the peer only after the main event loop (`core`) has the new link. The peer then closes its old one,
    // which that loop must not mistake for the peer's failure.
    let welcome = Welcome::Accepted {
        supervisor: context.rules.me.clone(),
    };
    if !matches!(timeout(GREETING_TIMEOUT, send(&mut stream, &welcome)).await, Ok(Ok(()))) {
        stop.cancel();
    }
    let ended = async {
        tokio::select! {
            () = stop.cancelled() => End::stopping(),
            () = context.tls.revoked(&chain) => {
                warn!(%peer, "link ended: its certificate was revoked");
                End { reset: false, why: "revoked".to_owned() }
            }
        }
    };
    // Supervisors renew their own certificates, and read nothing from their outgoing links.
    let renewal = || (peer.role != Role::Supervisor).then(|| context.certificates.renewal(&chain))?;
    let end = session::run((id, &cluster, &peer), stream, sources, renewal, context, ended).await;
    debug!(%peer, why = end.why, "link ended");
    // At shutdown the core may already be gone.
    let _ = context
        .core
        .send(Input::Link(LinkEvent::Down {
            cluster,
            peer,
            id,
            reset: end.reset,
        }))
        .await;
}
