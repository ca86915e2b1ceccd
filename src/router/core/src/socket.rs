//! Socket options.

use std::io;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::TcpStream;

/// Disables Nagle's algorithm, and fails the connection when sent data stays unacknowledged for `user_timeout`.
pub fn tune_link(stream: &TcpStream, user_timeout: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let millis = u32::try_from(user_timeout.as_millis()).unwrap_or(u32::MAX);
    sockopt::set_tcp_user_timeout(stream, millis)?;
    Ok(())
}

/// Tunes a connection to an agent's proxy. Keepalives close an idle connection to a dead machine within ten seconds.
/// Data in flight has no timeout, because a server that reads slowly must not be taken for dead; the end of the epoch
/// closes such a connection.
pub fn tune_proxy(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(5))?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(1))?;
    sockopt::set_tcp_keepcnt(stream, 5)?;
    Ok(())
}
