//! Runs the server as a child process. Its exit is noticed immediately, it dies with the agent, and it is fenced by
//! SIGKILL through a pidfd, which cannot hit another process that has reused the PID.

mod error;
mod exit;
mod server;
mod spawn;
mod tail;

pub use error::ProcessError;
pub use exit::Exit;
pub use server::Server;
pub use spawn::Launch;
