//! Lets a new router process take over from a running one without losing a connection or reply.
//!
//! ```text
//!   old (serves)                                       new (`--take-over`, everything checked)
//!     │◄──────────────────── Identity ──────────────────── │
//!     │ ─────── OfferReply: the listening sockets ───────► │  binds those that were not offered
//!     │◄──────────────── TakeOverRequest ───────────────── │
//!     │ stops its listeners, links and state file writes   │  (new clients wait in the accept queue)
//!     │ ──────────── HandedOver: route table ────────────► │  serves
//!     │◄───────────── later route tables ───────────────── │
//!     │ ────────────────── Drained{below} ───────────────► │  confirms only epochs that both have drained
//!     │ serves its remaining clients, then exits           │
//! ```
//! If the old process has a predecessor that still has clients, it relays between the two until that one exits.
//! Supervisors see both processes as one router, so only one has links and writes the state file at any time.
//! `docs/decisions/router-process.md` explains why the sockets are passed instead of being bound twice.

mod claim;
mod message;
mod offer;
mod pass;

pub use self::claim::{ClaimedSockets, HandoverError, Predecessor, claim, publish_min_epoch};
pub use self::message::Identity;
pub use self::offer::{Offer, Successor, follow_successor};
