//! Decodes the events of a MariaDB binlog (format version 4), for the agent, the router, backups and adoption.
//!
//! ```text
//! file:   MAGIC │ format description │ GTID list │ event │ event …
//! event:  header (19 bytes) │ body │ CRC32 (4 bytes, if the format description declares checksums)
//! ```
//!
//! The crate does no IO, borrows from its input, and never panics on it. A *body* is an event without header and checksum.
//! Callers decide which events they accept, how large they may be, and what a damaged one means.

#![cfg_attr(
    not(test),
    deny(
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::cast_possible_truncation
    )
)]

pub mod checksum;
pub mod code;
mod fields;
pub mod format;
mod gtid;
mod header;
mod query;
pub mod rows;
pub mod table_map;

pub use fields::{DecodeError, Fields};
pub use gtid::{GtidEvent, gtid_list};
pub use header::{HEADER_BYTES, Header, MAGIC, clear_in_use};
pub use query::QueryEvent;
