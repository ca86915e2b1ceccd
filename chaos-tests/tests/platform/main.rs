//! The inference platform on real servers: the model registry, syncers and Triton, driven through the `quorate` binary.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

mod collector;
mod harness;
mod inference;
mod monitoring;
mod prometheus;
mod registry;
mod releases;
mod rollout;
mod route;
mod smoke;
