//! The command phase of the MySQL protocol, as implemented by MariaDB 10.11. No I/O and no clock.
//!
//! ```text
//!   client ──► command header, input scanner ──────────────────────► server      command.rs, request.rs, statement.rs
//!   client ◄── client output ◄── Reply::advance(chunk) ◄──────────── server      forward.rs, reply/
//!                                   └─► Outcome: status flags, GTID, counts, changes, checksum
//! ```
//!
//! The router always negotiates DEPRECATE_EOF and SESSION_TRACK with servers. [`capabilities::ClientProtocol`] describes
//! what the client negotiated, and [`reply::Reply`] rewrites only the packets that differ. For a current client, those
//! are just the OK packets with more session tracking than it requested. Everything else, including rows of any size, is
//! forwarded from the read buffer without allocating (`reply/allocation_test.rs`).
//!
//! Start with [`reply`].
#![cfg_attr(
    not(test),
    deny(
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::cast_possible_truncation
    )
)]

pub(crate) mod capabilities;
pub(crate) mod checksum;
pub(crate) mod codes;
pub(crate) mod command;
pub(crate) mod forward;
pub(crate) mod ok;
pub(crate) mod packet;
pub(crate) mod reply;
pub(crate) mod request;
pub(crate) mod statement;
pub(crate) mod track;
pub(crate) mod write;

#[cfg(test)]
mod track_test;
#[cfg(test)]
mod write_test;
