//! The agent's proxy port, which is the only network path to the server.
//!
//! Peers connect over mutual TLS and declare their purpose and epoch, and [`gate`] decides whether to admit them. Their
//! traffic is relayed to the server's Unix socket: a client's while the lease is valid ([`client`]), and a replica's
//! without its acknowledgements unless it is in the ack set ([`replica`]). A client that reads the binlog can never
//! acknowledge ([`reader`]). The proxy also searches the binlog for routers ([`searches`]), checks their clients'
//! passwords ([`passwords`]), and refuses client logins to Quorate's own accounts ([`login_policy`]).

mod accept;
mod archive;
mod client;
mod commands;
mod events;
mod failsafe;
mod gate;
mod login;
mod login_policy;
mod outdated;
mod packets;
mod passwords;
mod positions;
mod pump;
mod reader;
mod replica;
mod requests;
mod searches;
mod worker;

pub(crate) use accept::{Listener, waiting_limit};
pub(crate) use gate::AdmissionGate;
pub(crate) use passwords::Passwords;
pub(crate) use positions::Positions;
pub(crate) use pump::Buffer;
pub(crate) use searches::BinlogSearches;
pub(crate) use worker::WORKER_THREADS;
