//! Capability flags: those offered to clients, those requested from servers, and those that a pooled connection must
//! match.

use std::fmt;
use std::ops::{BitAnd, BitOr};

/// The client's 32 bits and, above them, MariaDB's extended 32.
///
/// MariaDB sends the extended half only while [`Self::MYSQL`] is clear.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Capabilities(u64);

macro_rules! bits {
    ($($(#[$doc:meta])* $name:ident = $bit:literal;)*) => {
        impl Capabilities {
            $(
                $(#[$doc])*
                #[allow(dead_code, reason = "bits that are never negotiated have a name for logs only")]
                pub(crate) const $name: Self = Self(1 << $bit);
            )*
            const NAMED: &'static [(u32, &'static str)] = &[$(($bit, stringify!($name))),*];
        }
    };
}

bits! {
    /// The peer is MySQL, not MariaDB, and sends no extended half.
    MYSQL = 0;
    /// An UPDATE reports the rows it found, not those it changed.
    FOUND_ROWS = 1;
    /// Two-byte column flags.
    LONG_FLAG = 2;
    /// The handshake response names a database.
    CONNECT_WITH_DB = 3;
    /// Refuses `database.table.column`.
    NO_SCHEMA = 4;
    /// zlib; never negotiated.
    COMPRESS = 5;
    /// ODBC quirks.
    ODBC = 6;
    /// LOAD DATA LOCAL INFILE.
    LOCAL_FILES = 7;
    /// A space may precede a function's parenthesis.
    IGNORE_SPACE = 8;
    /// The protocol since 4.1.
    PROTOCOL_41 = 9;
    /// `interactive_timeout` instead of `wait_timeout`.
    INTERACTIVE = 10;
    /// TLS.
    SSL = 11;
    /// No meaning on the wire.
    IGNORE_SIGPIPE = 12;
    /// Status flags in OK packets.
    TRANSACTIONS = 13;
    /// No meaning since 4.1.
    RESERVED = 14;
    /// 20-byte scrambles.
    SECURE_CONNECTION = 15;
    /// Several statements in one COM_QUERY.
    MULTI_STATEMENTS = 16;
    /// Several results for one COM_QUERY.
    MULTI_RESULTS = 17;
    /// Several results for one COM_STMT_EXECUTE.
    PS_MULTI_RESULTS = 18;
    /// Authentication plugins.
    PLUGIN_AUTH = 19;
    /// Connection attributes in the handshake response.
    CONNECT_ATTRS = 20;
    /// The authentication response may exceed 255 bytes.
    PLUGIN_AUTH_LENENC = 21;
    /// Logs in with an expired password, to change it.
    EXPIRED_PASSWORDS = 22;
    /// State changes in OK packets.
    SESSION_TRACK = 23;
    /// An OK packet ends a result set; no EOF after the column definitions.
    DEPRECATE_EOF = 24;
    /// MySQL's way to leave out metadata; never negotiated.
    OPTIONAL_METADATA = 25;
    /// zstd; never negotiated.
    ZSTD = 26;
    /// The old progress bit; never negotiated.
    PROGRESS_OLD = 29;
    /// Used inside clients only.
    VERIFY_SERVER = 30;
    /// Used inside clients only.
    REMEMBER_OPTIONS = 31;
    /// Progress reports as errors; never negotiated.
    PROGRESS = 32;
    /// Retired.
    COM_MULTI = 33;
    /// COM_STMT_BULK_EXECUTE.
    STMT_BULK = 34;
    /// Extended type information in column definitions.
    EXTENDED_METADATA = 35;
    /// A repeated EXECUTE may leave out the column definitions.
    CACHE_METADATA = 36;
    /// Results per row of a bulk; from 11.5.
    BULK_UNIT_RESULTS = 37;
}

impl Capabilities {
    /// The flags of every server connection, regardless of the client.
    const ALWAYS_REQUESTED: Self = Self::union(&[
        Self::LONG_FLAG,
        Self::PROTOCOL_41,
        Self::TRANSACTIONS,
        Self::SECURE_CONNECTION,
        Self::PLUGIN_AUTH,
        Self::PLUGIN_AUTH_LENENC,
        Self::CONNECT_ATTRS,
        Self::SESSION_TRACK,
        Self::DEPRECATE_EOF,
    ]);
    /// Flags that change the server's behaviour, and are therefore requested only if the client did.
    const PASSED_THROUGH: Self = Self::union(&[
        Self::FOUND_ROWS,
        Self::NO_SCHEMA,
        Self::ODBC,
        Self::LOCAL_FILES,
        Self::IGNORE_SPACE,
        Self::INTERACTIVE,
        Self::MULTI_STATEMENTS,
        Self::MULTI_RESULTS,
        Self::PS_MULTI_RESULTS,
        Self::EXPIRED_PASSWORDS,
        Self::STMT_BULK,
        Self::EXTENDED_METADATA,
        Self::CACHE_METADATA,
    ]);
    /// Flags that the router handles on the client side alone.
    const CLIENT_SIDE_ONLY: Self = Self::union(&[Self::CONNECT_WITH_DB, Self::IGNORE_SIGPIPE]);

    const fn union(all: &[Self]) -> Self {
        let mut bits = 0;
        let mut rest = all;
        while let [first, tail @ ..] = rest {
            bits |= first.0;
            rest = tail;
        }
        Self(bits)
    }

    /// Combines the two halves of the wire format.
    pub(crate) const fn from_parts(client: u32, extended: u32) -> Self {
        Self(((extended as u64) << 32) | client as u64)
    }

    /// Converts from one number with the extended half in the upper bits.
    pub(crate) const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Both halves in one number.
    pub(crate) const fn bits(self) -> u64 {
        self.0
    }

    /// The lower 32 bits.
    pub(crate) const fn client(self) -> u32 {
        let [a, b, c, d, ..] = self.0.to_le_bytes();
        u32::from_le_bytes([a, b, c, d])
    }

    /// MariaDB's upper 32 bits.
    pub(crate) const fn extended(self) -> u32 {
        let [_, _, _, _, a, b, c, d] = self.0.to_le_bytes();
        u32::from_le_bytes([a, b, c, d])
    }

    /// Whether all of `bits` are set.
    pub(crate) const fn has(self, bits: Self) -> bool {
        self.0 & bits.0 == bits.0
    }

    /// Without `bits`.
    pub(crate) const fn without(self, bits: Self) -> Self {
        Self(self.0 & !bits.0)
    }

    /// The flags offered in the greeting, given those that the `server` supports.
    ///
    /// Compression, progress reports and unknown flags are left out, because the router cannot support them fully.
    pub(crate) fn offered(server: Self, tls: bool, local_infile: bool) -> Self {
        let handled = Self::ALWAYS_REQUESTED | Self::PASSED_THROUGH | Self::CLIENT_SIDE_ONLY;
        let mut offered = server.without(Self::MYSQL) & handled;
        // The router implements these itself, so they are offered even if the server lacks them.
        offered = offered | Self::SESSION_TRACK | Self::DEPRECATE_EOF;
        if tls {
            offered = offered | Self::SSL;
        }
        if !local_infile {
            offered = offered.without(Self::LOCAL_FILES);
        }
        offered
    }

    /// The flags to request from a server on behalf of a client with the capabilities `client`.
    ///
    /// `CONNECT_WITH_DB` depends on the login and is not set here.
    pub(crate) fn for_server(client: Self) -> Self {
        Self::ALWAYS_REQUESTED | (client & Self::PASSED_THROUGH)
    }

    /// The bits that a connection to a server must share with a session to serve it.
    pub(crate) fn pool_bits(self) -> PoolBits {
        PoolBits(self & Self::PASSED_THROUGH)
    }
}

impl BitOr for Capabilities {
    type Output = Self;
    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Capabilities {
    type Output = Self;
    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl fmt::Debug for Capabilities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let set = Self::NAMED.iter().filter(|(bit, _)| self.0 & (1 << bit) != 0);
        f.write_str("{")?;
        for (index, (_, name)) in set.enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{name}")?;
        }
        f.write_str("}")
    }
}

/// Part of a pool's key: a pooled connection fits a session only if these are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct PoolBits(Capabilities);

impl PoolBits {
    /// As a number.
    pub(crate) const fn bits(self) -> u64 {
        self.0.bits()
    }
}

/// The protocol variant that a client uses in the command phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClientProtocol {
    /// Whether an OK packet ends result sets. If not, the router generates EOF packets.
    pub(crate) deprecate_eof: bool,
    /// Whether column definitions may be left out (also on the server's side).
    pub(crate) cache_metadata: bool,
    /// Whether column definitions carry extended type information.
    pub(crate) extended_metadata: bool,
    /// How much session tracking the client receives.
    pub(crate) tracking: TrackingLevel,
}

/// How much session tracking a client receives. The router requests more from servers than clients expect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrackingLevel {
    /// The client did not negotiate session tracking.
    Nothing,
    /// The entries that a server reports by default: the schema, autocommit, the character sets and the time zone.
    Default,
    /// All entries, for a client that has set `session_track_*` itself.
    Everything,
}

impl ClientProtocol {
    /// The protocol variant of a client with the capabilities `client`.
    pub(crate) const fn of(client: Capabilities) -> Self {
        Self {
            deprecate_eof: client.has(Capabilities::DEPRECATE_EOF),
            cache_metadata: client.has(Capabilities::CACHE_METADATA),
            extended_metadata: client.has(Capabilities::EXTENDED_METADATA),
            tracking: if client.has(Capabilities::SESSION_TRACK) {
                TrackingLevel::Default
            } else {
                TrackingLevel::Nothing
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_round_trip() {
        let all = Capabilities::from_parts(0x81ff_f7df, 0x1d);
        assert_eq!((all.client(), all.extended()), (0x81ff_f7df, 0x1d));
        assert!(all.has(Capabilities::CACHE_METADATA) && !all.has(Capabilities::PROGRESS_OLD));
    }

    #[test]
    fn only_supported_capabilities_are_offered() {
        let server = Capabilities::from_parts(u32::MAX, u32::MAX);
        let offered = Capabilities::offered(server, true, true);
        for never in [
            Capabilities::MYSQL,
            Capabilities::COMPRESS,
            Capabilities::ZSTD,
            Capabilities::PROGRESS,
            Capabilities::PROGRESS_OLD,
            Capabilities::OPTIONAL_METADATA,
            Capabilities::COM_MULTI,
            Capabilities::BULK_UNIT_RESULTS,
        ] {
            assert!(!offered.has(never), "{never:?}");
        }
        assert!(offered.has(Capabilities::SSL) && offered.has(Capabilities::LOCAL_FILES));
        let closed = Capabilities::offered(server, false, false);
        assert!(!closed.has(Capabilities::SSL) && !closed.has(Capabilities::LOCAL_FILES));
    }

    #[test]
    fn pools_differ_by_requested_capabilities() {
        let plain = Capabilities::PROTOCOL_41 | Capabilities::DEPRECATE_EOF;
        let found = plain | Capabilities::FOUND_ROWS;
        assert_eq!(
            plain.pool_bits(),
            (Capabilities::PROTOCOL_41 | Capabilities::SESSION_TRACK).pool_bits()
        );
        assert_ne!(plain.pool_bits(), found.pool_bits());
        assert!(!Capabilities::for_server(found).has(Capabilities::CONNECT_WITH_DB));
        assert_eq!(format!("{:?}", found & Capabilities::FOUND_ROWS), "{FOUND_ROWS}");
    }
}
