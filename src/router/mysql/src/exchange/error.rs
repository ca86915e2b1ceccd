//! Why an exchange or a session ends early.

use std::io;

use thiserror::Error;

use crate::backend::connection::ConnectionLost;
use crate::recover::plan::ReplyProgress;
use crate::wire::reply::Reply;

/// Why a session ends.
#[derive(Debug, Error)]
pub(crate) enum SessionEnd {
    /// The client disconnected. There is no error if it sent COM_QUIT, or left before its command reached a server.
    #[error("the client has left")]
    Client(#[source] Option<io::Error>),
    #[error("the router stops")]
    Stopped,
    #[error("killed")]
    Killed,
    /// The client's stream is in the middle of a packet.
    #[error("a reply was truncated: {0}")]
    Truncated(String),
    /// The client has received this error.
    #[error("{0}")]
    Reported(String),
}

impl From<io::Error> for SessionEnd {
    fn from(error: io::Error) -> Self {
        Self::Client(Some(error))
    }
}

/// Why an exchange did not finish.
#[derive(Debug)]
pub(crate) enum ExchangeError {
    Client(io::Error),
    Server(ConnectionLost, Delivered),
}

impl From<ConnectionLost> for ExchangeError {
    fn from(lost: ConnectionLost) -> Self {
        Self::Server(lost, Delivered::NOTHING)
    }
}

/// How much of a reply the client has received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Delivered {
    pub(crate) progress: ReplyProgress,
    /// The sequence id of the next packet.
    pub(crate) next_sequence: u8,
}

impl Delivered {
    pub(crate) const NOTHING: Self = Self {
        progress: ReplyProgress::Nothing,
        next_sequence: 1,
    };
    /// The stream may be inside a packet, so no further packet can be sent.
    pub(crate) const MID_PACKET: Self = Self {
        progress: ReplyProgress::PartialPacket,
        next_sequence: 0,
    };

    /// The state after all output that `reply` has forwarded so far is sent.
    pub(crate) fn of(reply: &Reply) -> Self {
        Self {
            progress: if reply.is_between_packets() {
                ReplyProgress::Packets
            } else {
                ReplyProgress::PartialPacket
            },
            next_sequence: reply.next_sequence(),
        }
    }
}
