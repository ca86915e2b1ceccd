//! Who a client is, and how the router becomes that client at a server.
//!
//! ```text
//!   client ──► greet ──► Login { user, database, secret, … } ──► login ──► server
//!                │                     ▲                           │
//!             accounts             change_user                  its own verdict reaches the client word for word
//!          (from the agents)
//! ```
//! The router holds no passwords of clients, and cannot read the servers' hashes: an agent checks the first login (`withheld.rs`).
//! For `mysql_native_password` a client's right answer to the router's scramble yields SHA1(password), which answers any server's
//! scramble. It lives as long as the session. `ed25519` answers yield nothing, so those passwords come from a file.
//!
//! Start with `greet.rs` (towards clients), then `login.rs` (towards servers). Packets are in `hello.rs`, `response.rs`,
//! `switch.rs` and `change.rs`, all pure; `service.rs` is the router's own connection.

pub(crate) mod account;
pub mod accounts;
pub(crate) mod agents;
pub(crate) mod change;
pub(crate) mod credentials;
pub(crate) mod fields;
pub(crate) mod flags;
pub(crate) mod front;
pub(crate) mod greet;
pub(crate) mod hello;
mod identify;
pub(crate) mod lockout;
pub(crate) mod login;
mod names;
pub(crate) mod packet;
pub(crate) mod patience;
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
