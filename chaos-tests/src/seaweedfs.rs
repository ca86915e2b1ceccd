//! A SeaweedFS of any shape, with supervisors of its own if a test wants them. Nothing is started again unless the test says so.
//!
//! Objects are written past masters and filers, to the copies that a test names: so it decides what each copy has. Whatever fails here
//! fails the test, so errors are not listed function by function.

#![expect(clippy::missing_errors_doc, reason = "see above")]

mod objects;
mod server;
mod store;

pub use objects::content;
pub use server::{Server, version_is, weed};
pub use store::{Layout, Store, shell};
