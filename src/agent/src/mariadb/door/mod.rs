//! The only way to the server from outside.
//!
//! Peers come over mutual TLS and say who they are and under which epoch; [`gate`] decides. Then bytes are relayed to the
//! server's unix socket: those of clients as they are while the lease holds ([`client`]), those of replicas with their
//! acknowledgements held back unless they are in the ack set ([`replica`]). A client that reads the binlog never
//! acknowledges ([`reader`]). Routers are shown what became of their own statements ([`searches`]), and their clients' passwords are
//! checked for them ([`passwords`]). Quorate's own accounts are not for clients ([`terms`]).

mod accept;
mod archive;
mod client;
mod commands;
mod events;
mod failsafe;
mod gate;
mod login;
mod outdated;
mod packets;
mod passwords;
mod positions;
mod pump;
mod reader;
mod replica;
mod requests;
mod searches;
mod terms;

pub(crate) use accept::{Listener, room_to_wait};
pub(crate) use gate::Gate;
pub(crate) use passwords::Passwords;
pub(crate) use positions::Positions;
pub(crate) use pump::Buffer;
pub(crate) use searches::Searches;
