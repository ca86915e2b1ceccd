//! A MySQL client that keeps every packet of a reply unchanged, so that two replies can be compared byte for byte.
//!
//! ```text
//!   session   log in, send commands, prepared statements   (the API for tests)
//!   reply     the packets of one reply, and their parsed form
//!   field     values, columns, arguments
//!   packets   framing: lengths, sequence numbers, continuation
//! ```
//! Real drivers use only part of the protocol; this one also requests cursors, bulk execution, skipped metadata and
//! statements that were never prepared. It is blocking, like the tests.

mod field;
mod packets;
mod reply;
mod session;
mod words;

pub use field::{Arg, values};
pub use packets::PART_MAX;
pub use reply::{End, Reply, ServerError, Set};
pub use session::{Login, Prepared, Session};
pub use words::{caps, command};
