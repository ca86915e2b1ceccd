//! Connects to another agent's proxy port.

use std::io;
use std::time::Duration;

use quorate_api::link::{PROTOCOL, ProxyHello, ProxyWelcome, Purpose, RefusalCode, receive, send};
use quorate_api::tls::{Role, server_name};
use quorate_dns::Freshness;
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::DialContext;
use crate::mariadb::machine::SourceEndpoint;

/// Timeout of one attempt, including the handshake.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Why a connection to a proxy port failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    /// A network or protocol error.
    #[error("cannot reach the source's agent")]
    Io(#[source] io::Error),
    /// The attempt timed out.
    #[error("no answer from the source's agent within {ATTEMPT_TIMEOUT:?}")]
    Timeout,
    /// The agent refused the connection.
    #[error("the source's agent refused: {why}")]
    Refused {
        /// The machine-readable reason.
        code: RefusalCode,
        /// The human-readable reason.
        why: String,
    },
}

impl DialError {
    /// Whether the proxy is not open yet, as during a promotion, so that a retry will probably succeed.
    pub(super) fn is_not_open(&self) -> bool {
        matches!(
            self,
            Self::Refused {
                code: RefusalCode::NotOpen,
                ..
            }
        )
    }
}

/// Connects, sends the hello message, and waits for the other agent to accept or refuse the connection.
pub(crate) async fn dial(
    dial_context: &DialContext,
    target: &SourceEndpoint,
    purpose: Purpose,
) -> Result<TlsStream<TcpStream>, DialError> {
    match timeout(ATTEMPT_TIMEOUT, attempt(dial_context, target, purpose)).await {
        Ok(Ok((stream, ProxyWelcome::Admitted { .. }))) => Ok(stream),
        Ok(Ok((_, ProxyWelcome::Refused { code, why, .. }))) => Err(DialError::Refused { code, why }),
        Ok(Ok((
            _,
            ProxyWelcome::BinlogSearch { .. } | ProxyWelcome::Accounts { .. } | ProxyWelcome::Positions { .. },
        ))) => Err(DialError::Io(io::Error::other(
            "unexpected reply from the source's agent",
        ))),
        Ok(Err(error)) => Err(DialError::Io(error)),
        Err(_) => Err(DialError::Timeout),
    }
}

async fn attempt(
    dial_context: &DialContext,
    target: &SourceEndpoint,
    purpose: Purpose,
) -> io::Result<(TlsStream<TcpStream>, ProxyWelcome)> {
    let stream = quorate_dns::connect(&target.address, Freshness::LastGood).await?;
    tune_socket(&stream);
    let name = server_name(Role::Agent, Some(target.node.as_str()))?;
    let mut tls = TlsConnector::from(dial_context.client.clone())
        .connect(name, stream)
        .await?;
    let hello = ProxyHello {
        protocol: PROTOCOL,
        cluster: dial_context.cluster.clone(),
        epoch: target.epoch,
        purpose,
    };
    send(&mut tls, &hello).await.map_err(io::Error::other)?;
    let welcome = receive(&mut tls).await.map_err(io::Error::other)?;
    Ok((tls, welcome))
}

/// `TCP_USER_TIMEOUT`: the connection is closed if sent data stays unacknowledged for this long.
const PEER_GONE_AFTER_MS: u32 = 5_000;

/// Sets `TCP_NODELAY` and `TCP_USER_TIMEOUT`.
pub(crate) fn tune_socket(stream: &TcpStream) {
    let _best_effort = stream.set_nodelay(true);
    let _best_effort = set_tcp_user_timeout(stream, PEER_GONE_AFTER_MS);
}
