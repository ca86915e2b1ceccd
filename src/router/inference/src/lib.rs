//! The KServe v2 protocol, over HTTP and gRPC: each call goes to a Triton server that works and has the model.
//!
//! ```text
//!   client ──► server ──► forward ──► upstream ──► Triton
//!                            │ call, answer           ▲
//!                            ▼                        │
//!                          table ◄── monitor ─────────┴──► syncer
//! ```
//!
//! The modules table and pod choose the server, call classifies the request, and answer classifies the response. The
//! module judge compares the servers' outcomes, which record keeps. They do no IO. Tensors are never decoded. This crate needs no supervisor or model registry, and keeps its last addresses
//! while DNS is down.

mod answer;
mod body;
mod call;
mod catalog;
mod discovery;
mod error;
mod forward;
mod json;
mod judge;
#[cfg(test)]
mod judge_test;
mod metrics;
mod monitor;
mod pod;
mod protobuf;
mod record;
mod route;
mod server;
mod stream;
mod table;
#[cfg(test)]
mod table_test;
mod upstream;

pub use call::Protocol;
pub use discovery::watch_servers;
pub use route::InferenceRouter;
pub use server::serve;
