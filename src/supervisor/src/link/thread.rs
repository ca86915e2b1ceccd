//! A thread for TLS handshakes and the routers' links.
//!
//! Sending one route table to ten thousand routers takes more than 100 ms of system calls. On the thread of the main
//! event loop, the orders and reports of every cluster's failover would queue behind it. Links of agents and
//! supervisors move to that thread once they are authenticated.

use std::future::Future;
use std::os::fd::AsFd as _;
use std::{io, thread};

use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;
use tokio_util::task::TaskTracker;

/// Runs `serve` with the listener on a new thread. The thread and all its tasks end when `serve` does.
pub(super) fn spawn<F>(
    listener: std::net::TcpListener,
    tasks: &TaskTracker,
    serve: impl FnOnce(TcpListener) -> F,
) -> io::Result<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let serving = {
        let _there = runtime.enter();
        tasks.track_future(serve(TcpListener::from_std(listener)?))
    };
    let named = thread::Builder::new().name("links".to_owned());
    named.spawn(move || runtime.block_on(serving)).map(drop)
}

/// Lets the calling thread's runtime poll the socket, instead of the one that accepted it.
pub(super) fn move_to_current_runtime(socket: &mut TcpStream) -> io::Result<()> {
    // The socket cannot be taken out of its TLS stream, only replaced.
    *socket = TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())?;
    Ok(())
}
