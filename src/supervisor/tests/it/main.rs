//! Supervisors over real sockets, with certificates, Raft and REST; only the agents are fake.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stderr,
    reason = "tests: a failure ends the test and shows where"
)]

mod backup;
mod certificates;
mod clusters;
mod engine_api;
mod failover;
mod fake_agents;
mod group;
mod hosts;
mod links;
mod members;
mod records;
mod rest;
mod seaweedfs;
mod unauthenticated;
mod watchdog;
