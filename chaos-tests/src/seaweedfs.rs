//! A SeaweedFS cluster of any shape, optionally with its own supervisors. Nothing is restarted automatically.
//!
//! Objects are written directly to the copies that a test names, bypassing masters and filers, so the test controls
//! each copy's content. Any error here fails the test, so the functions do not list their errors.

#![expect(clippy::missing_errors_doc, reason = "see above")]

mod objects;
mod server;
mod store;

pub use objects::content;
pub use server::{Server, version_is, weed};
pub use store::{Layout, Store, shell};
