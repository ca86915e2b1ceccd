//! A client for Triton's gRPC API. A load through its HTTP API would stall other clients' HTTP connections.

mod client;
mod index;
mod messages;

pub(crate) use client::{SequenceStep, Statistics, Tensor, Triton, TritonError};
pub(crate) use index::Index;
#[cfg(test)]
pub(crate) use index::ModelState;
