//! Authenticates clients, and logs in to servers on their behalf.
//!
//! ```text
//!   client ──► greet ──► Login { user, database, secret, … } ──► login ──► server
//!                │                     ▲                           │
//!             accounts             change_user                  its OK or ERR reaches the client unchanged
//!          (from the agents)
//! ```
//! The router stores no client passwords, and the agents withhold the servers' hashes from it: an agent checks the first
//! login (`withheld.rs`). With `mysql_native_password`, a correct response to the router's scramble yields SHA1(password),
//! from which the response to any server's scramble can be computed. It is kept for the lifetime of the session. `ed25519`
//! responses yield nothing reusable, so those passwords come from a file.
//!
//! Start with `greet.rs` (client side), then `login.rs` (server side). The packet codecs in `hello.rs`, `response.rs`,
//! `switch.rs` and `change.rs` do no I/O. `service.rs` is the router's own connection.

pub(crate) mod account;
pub mod accounts;
pub(crate) mod agents;
pub(crate) mod change;
pub(crate) mod context;
pub(crate) mod credentials;
pub(crate) mod fields;
pub(crate) mod flags;
pub(crate) mod greet;
pub(crate) mod handshake_budget;
pub(crate) mod hello;
mod identify;
pub(crate) mod lockout;
pub(crate) mod login;
mod names;
pub(crate) mod packet;
pub(crate) mod pattern;
pub(crate) mod peer;
pub mod proxy_protocol;
pub(crate) mod response;
pub(crate) mod rows;
pub(crate) mod secret;
pub(crate) mod server_error;
pub(crate) mod service;
pub(crate) mod stream;
pub(crate) mod switch;
pub(crate) mod tunnel_tls;
mod withheld;

#[cfg(test)]
mod tests;
