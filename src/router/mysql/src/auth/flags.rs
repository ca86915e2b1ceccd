//! The capability flags that the connection phase depends on, with MariaDB's extended flags in the upper 32 bits.

use crate::wire::capabilities::Capabilities;

/// A peer that does not set this flag is MariaDB and sends extended flags.
pub(crate) const LONG_PASSWORD: u64 = number(Capabilities::MYSQL);
/// A database is named in the response.
pub(crate) const CONNECT_WITH_DB: u64 = number(Capabilities::CONNECT_WITH_DB);
/// Protocol 4.1. Older protocols are not supported.
pub(crate) const PROTOCOL_41: u64 = number(Capabilities::PROTOCOL_41);
/// The client requests TLS.
pub(crate) const SSL: u64 = number(Capabilities::SSL);
/// The scramble has twenty bytes.
pub(crate) const SECURE_CONNECTION: u64 = number(Capabilities::SECURE_CONNECTION);
/// The plugin is named.
pub(crate) const PLUGIN_AUTH: u64 = number(Capabilities::PLUGIN_AUTH);
/// Attributes follow.
pub(crate) const CONNECT_ATTRS: u64 = number(Capabilities::CONNECT_ATTRS);
/// The auth response is length-encoded.
pub(crate) const PLUGIN_AUTH_LENENC: u64 = number(Capabilities::PLUGIN_AUTH_LENENC);
/// OK in place of EOF.
pub(crate) const DEPRECATE_EOF: u64 = number(Capabilities::DEPRECATE_EOF);

/// The flags that every connection needs.
pub(crate) const REQUIRED_FLAGS: u64 = PROTOCOL_41 | SECURE_CONNECTION | PLUGIN_AUTH;

const fn number(bits: Capabilities) -> u64 {
    (bits.extended() as u64) << 32 | bits.client() as u64
}
