//! Tests the router over real sockets, with fake supervisors and agent proxies, a real `mariadbd` and its real client.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod epochs;
mod handover;
mod limits;
mod mariadb;
mod monitor;
mod pair;
mod proxy;
mod reads;
mod start;
mod supervisor;
mod world;
