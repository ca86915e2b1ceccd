//! Drain notices: empty files with which an agent announces a planned stop to the S3 routers (docs/decisions/seaweedfs-restarts.md).

use std::net::SocketAddr;
use std::time::Duration;

use crate::call::Server;
use crate::filer::{MODE, PING};
use crate::messages::ErrorReply;
use crate::messages::filer::{Attributes, CreateEntry, Entry, ListEntries, ListEntriesResponse, Lookup};
use crate::{Client, Error};

/// The directory that routers poll.
const NOTICES: &str = "/etc/quorate/draining";
/// The timeout of each call. A busy store needs over a second, and a stop must not wait long for a hung one.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The TTL after which the filers delete a notice that its agent could not withdraw. It is longer than any drain.
const TTL_S: i32 = 15;
const GATEWAY_PREFIX: &str = "gateway@";

/// A server that is about to stop, by an HTTP address at which routers reach it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DrainNotice {
    /// An S3 gateway.
    Gateway(SocketAddr),
    /// A filer.
    Filer(SocketAddr),
}

impl DrainNotice {
    fn name(self) -> String {
        match self {
            Self::Gateway(address) => format!("{GATEWAY_PREFIX}{address}"),
            Self::Filer(address) => format!("filer@{address}"),
        }
    }
}

/// The drain notices in the metadata store, through one filer.
#[derive(Debug)]
pub struct DrainNotices(Server);

impl Client {
    /// Connects to the first of these filers that answers. It needs no master.
    ///
    /// # Errors
    /// None answers.
    pub async fn notices(&self, filers: &[String]) -> Result<DrainNotices, Error> {
        for address in filers {
            if let Some(filer) = self.ping(address, PING, CALL_TIMEOUT).await {
                return Ok(DrainNotices(filer));
            }
        }
        Err(Error::NoFiler(filers.join(", ")))
    }
}

impl DrainNotices {
    /// Makes routers drain a server.
    ///
    /// # Errors
    /// The filer or its store fails.
    pub async fn publish(&self, notice: DrainNotice, now_unix_s: i64) -> Result<(), Error> {
        let attributes = Attributes {
            size: 0,
            modified: now_unix_s,
            mode: MODE,
            created: now_unix_s,
            ttl_s: TTL_S,
        };
        let request = CreateEntry {
            folder: NOTICES.to_owned(),
            entry: Some(Entry {
                name: notice.name(),
                attributes: Some(attributes),
                content: Vec::new(),
            }),
        };
        let call = "/filer_pb.SeaweedFiler/CreateEntry";
        let ErrorReply { error } = self.0.unary(call, request, CALL_TIMEOUT).await?;
        self.0.check_reply(call, error)
    }

    /// Deletes a notice, which signals to routers that the server is stopping now.
    ///
    /// # Errors
    /// The filer or its store fails.
    pub async fn withdraw(&self, notice: DrainNotice) -> Result<(), Error> {
        let request = Lookup {
            folder: NOTICES.to_owned(),
            name: notice.name(),
        };
        let call = "/filer_pb.SeaweedFiler/DeleteEntry";
        let ErrorReply { error } = self.0.unary(call, request, CALL_TIMEOUT).await?;
        self.0.check_reply(call, error)
    }

    /// Whether any gateway is being drained.
    ///
    /// # Errors
    /// The filer or its store fails.
    pub async fn has_gateway(&self) -> Result<bool, Error> {
        let request = ListEntries {
            folder: NOTICES.to_owned(),
            start: GATEWAY_PREFIX.to_owned(),
            inclusive: true,
            limit: 1,
        };
        let mut found = false;
        let each =
            |listed: ListEntriesResponse| found |= listed.entry.is_some_and(|it| it.name.starts_with(GATEWAY_PREFIX));
        let call = "/filer_pb.SeaweedFiler/ListEntries";
        self.0.streaming(call, request, CALL_TIMEOUT, each).await?;
        Ok(found)
    }
}
