//! The KServe v2 protocol, over HTTP and gRPC: each call goes to a Triton server that works and has the model.
//!
//! ```text
//!   client ──► server ──► forward ──► upstream ──► Triton
//!                            │ call, answer           ▲
//!                            ▼                        │
//!                          table ◄── monitor ─────────┴──► syncer
//! ```
//!
//! `table` and `pod` decide where a call goes, `call` what it is, and `answer` whether it is repeated. They do no IO. Tensors are never
//! decoded. The route needs no supervisor or registry, and keeps its last addresses while DNS is down.

mod answer;
mod body;
mod call;
mod catalog;
mod discovery;
mod error;
mod forward;
mod metrics;
mod monitor;
mod pod;
mod protobuf;
mod route;
mod server;
mod table;
#[cfg(test)]
mod table_test;
mod upstream;

pub use call::Protocol;
pub use discovery::watch_servers;
pub use route::Route;
pub use server::serve;
