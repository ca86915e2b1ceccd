//! Replaces this node's data directory by a copy of another node's, and gives copies to others.
//!
//! ```text
//!  donor.rs                        wire.rs              copy.rs            work.rs
//!  mariabackup ─► pack ─► pace ──── door, TLS ────► unpack ─► rebuild/data ─► prepare ─► start, set position, stop
//!                                                                              │ lost.sql, note.json
//!  place.rs                                                                    ▼ identity: complete
//!      data ◄──────────── exchanged in one step ───────────► rebuild/data ─► quarantine/…   (quarantine.rs: limits)
//! ```
//!
//! Everything new is made in `rebuild/` beside the data directory, which is not touched before the exchange. A copy that
//! carries its identity is complete; an agent that was killed goes on from there, and begins anew otherwise.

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
pub(crate) use quarantine::{reclaimable, unclaimed};
pub(crate) use work::Worker;
