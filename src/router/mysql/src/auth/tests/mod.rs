//! The real server, its real client and the router's two handshakes between them.

mod agent_proxy;
mod fuzz;
mod logins;
mod passwords;
mod proxy;
mod router;
mod server;
mod tls;

/// The payload of the OK packet that the router sends after a successful login.
const LOGIN_OK: &[u8] = b"\0\0\0\x02\0\0\0";
