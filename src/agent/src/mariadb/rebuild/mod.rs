//! Replaces this node's data directory with a copy of another node's, and sends copies to other nodes.
//!
//! ```text
//!  donor.rs                        wire.rs              copy.rs            work.rs
//!  mariabackup ─► pack ─► pace ─── proxy, TLS ────► unpack ─► rebuild/data ─► prepare ─► start, set position, stop
//!                                                                              │ lost.sql, note.json
//!  place.rs                                                                    ▼ identity: complete
//!      data ◄──────────── exchanged in one step ───────────► rebuild/data ─► quarantine/…   (quarantine.rs: limits)
//! ```
//!
//! The copy is built in `rebuild/`, and the data directory is not modified before the exchange. A copy is complete once it has
//! its identity file. An agent that was killed resumes from a complete copy, and otherwise starts over.
//!
//! The donor compresses (`pack`) and rate-limits (`pace`) the stream.

mod copy;
mod donor;
mod error;
mod pack;
mod place;
mod quarantine;
mod wire;
mod work;

pub(crate) use donor::Donor;
pub(crate) use place::recover;
pub(crate) use quarantine::{lost_transactions_finding, reclaimable};
pub(crate) use work::RebuildWorker;
