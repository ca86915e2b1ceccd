//! Sending and receiving one frame.

use std::any::type_name;
use std::io;
use std::sync::LazyLock;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::clock::Clock;
use crate::log_limit::LogLimit;

/// The maximum frame length in bytes. The largest legitimate frame, a report with every finding, is below 64 KiB.
pub const FRAME_MAX: usize = 1024 * 1024;

/// The minimum interval between warnings about unknown frames.
const UNKNOWN_FRAME_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Why a frame could not be sent or received.
#[derive(Debug, Error)]
pub enum LinkError {
    /// The connection broke or ended.
    #[error("the link broke")]
    Io(#[source] io::Error),
    /// An incoming or outgoing frame exceeds the limit.
    #[error("frame of {len} bytes is over the limit of {FRAME_MAX}")]
    TooLong {
        /// Its length.
        len: usize,
    },
    /// The frame is not what the protocol expects here.
    #[error("frame is not understood; peers of different versions? {0}")]
    Malformed(String),
}

impl LinkError {
    /// Whether the peer closed the connection in order or by a reset, rather than something else failing.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self, Self::Io(error) if matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
        ))
    }
}

/// A frame ready to be written, so that one encoding can go to several peers.
///
/// # Errors
/// [`LinkError::TooLong`] if it exceeds [`FRAME_MAX`].
pub fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, LinkError> {
    let mut frame = vec![0; 4];
    serde_json::to_writer(&mut frame, message).map_err(|error| LinkError::Malformed(error.to_string()))?;
    let len = frame.len().saturating_sub(4);
    match u32::try_from(len) {
        Ok(prefix) if len <= FRAME_MAX => {
            frame[..4].copy_from_slice(&prefix.to_be_bytes());
            Ok(frame)
        }
        _ => Err(LinkError::TooLong { len }),
    }
}

/// Sends one frame. Not cancel-safe: a dropped send leaves half a frame, so the link must then be dropped too.
///
/// # Errors
/// If the link breaks or the frame is too long.
pub async fn send<T: Serialize>(to: &mut (impl AsyncWrite + Unpin), message: &T) -> Result<(), LinkError> {
    send_frame(to, &encode(message)?).await
}

/// Like [`send`], for a frame from [`encode`].
///
/// # Errors
/// If the link breaks.
pub async fn send_frame(to: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> Result<(), LinkError> {
    to.write_all(frame).await.map_err(LinkError::Io)?;
    to.flush().await.map_err(LinkError::Io)
}

/// Receives one frame. Not cancel-safe: give each direction a task of its own, or drop the link with the future.
///
/// # Errors
/// If the link breaks, the frame is too long, or it is not a `T`.
pub async fn receive<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> Result<T, LinkError> {
    let len = from.read_u32().await.map_err(LinkError::Io)?;
    let len = usize::try_from(len).unwrap_or(usize::MAX);
    if len > FRAME_MAX {
        return Err(LinkError::TooLong { len });
    }
    let mut frame = vec![0; len];
    from.read_exact(&mut frame).await.map_err(LinkError::Io)?;
    serde_json::from_slice(&frame).map_err(|error| LinkError::Malformed(error.to_string()))
}

/// Like [`receive`], but skips frames that cannot be decoded. Use it on an established link: a newer peer may send
/// unknown frames, and dropping the link would lose the known ones too. A frame that must be understood requires a new
/// [`PROTOCOL`](super::PROTOCOL).
///
/// # Errors
/// If the link breaks or a frame is too long.
pub async fn receive_known<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> Result<T, LinkError> {
    static LOG_LIMIT: LazyLock<LogLimit<&str>> = LazyLock::new(|| LogLimit::new(UNKNOWN_FRAME_LOG_INTERVAL));
    loop {
        match receive(from).await {
            Err(LinkError::Malformed(why)) => {
                if let Some(before) = LOG_LIMIT.due(type_name::<T>(), Clock.now()) {
                    tracing::warn!(%why, before, "ignoring a frame from a peer of another version");
                }
            }
            known => return known,
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;

    use super::*;
    use crate::link::{FailsafeGrant, Hello, PROTOCOL, Peer};

    #[tokio::test]
    async fn frames_round_trip_and_limits_hold() {
        let (mut a, mut b) = tokio::io::duplex(64);
        let hello = Hello {
            protocol: PROTOCOL,
            cluster: "c".into(),
            peer: Peer::Agent { node: "m1".into() },
            build: Some(crate::BuildInfo::new(Some("0123456789ab"))),
            host: Some("db1".to_owned()),
            nonce: Some(u64::MAX),
        };
        let sent = hello.clone();
        let sender = async { send(&mut a, &sent).await.unwrap() };
        let ((), got) = tokio::join!(sender, receive::<Hello>(&mut b));
        assert_eq!(got.unwrap(), hello);

        a.write_u32(u32::MAX).await.unwrap();
        assert!(matches!(receive::<Hello>(&mut b).await, Err(LinkError::TooLong { .. })));
        a.write_all(&[0, 0, 0, 2, b'{', b'}']).await.unwrap();
        assert!(matches!(receive::<Hello>(&mut b).await, Err(LinkError::Malformed(_))));
        drop(a);
        assert!(receive::<Hello>(&mut b).await.unwrap_err().is_closed());
        assert!(matches!(encode(&"x".repeat(FRAME_MAX)), Err(LinkError::TooLong { .. })));
    }

    /// Otherwise an older router would close its link at each such frame, and redial indefinitely.
    #[tokio::test]
    async fn a_frame_of_a_newer_version_does_not_end_the_link() {
        let (mut a, mut b) = tokio::io::duplex(1024);
        let grant = FailsafeGrant {
            epoch: Epoch(3),
            seq: 1,
            ttl_ms: 0,
        };
        send(&mut a, &serde_json::json!({"dance": {"steps": 7}})).await.unwrap();
        send(&mut a, &grant).await.unwrap();
        assert_eq!(receive_known::<FailsafeGrant>(&mut b).await.unwrap(), grant);
        drop(a);
        assert!(receive_known::<FailsafeGrant>(&mut b).await.unwrap_err().is_closed());
    }

    #[test]
    fn a_hello_of_an_older_release_has_no_build_and_no_host() {
        let old = r#"{"protocol":1,"cluster":"c","peer":{"role":"agent","node":"m1"}}"#;
        let hello = serde_json::from_str::<Hello>(old).unwrap();
        assert_eq!((&hello.build, &hello.host), (&None, &None));
        assert_eq!(serde_json::to_string(&hello).unwrap(), old);
    }

    #[test]
    fn unknown_fields_of_a_newer_hello_are_ignored() {
        let new = r#"{"protocol":1,"cluster":"c","peer":{"role":"agent","node":"m1"},"host":"db1","rack":7}"#;
        assert_eq!(serde_json::from_str::<Hello>(new).unwrap().host.as_deref(), Some("db1"));
    }
}
