//! Keeps a volume's files until their deletion is known to be intended (docs/decisions/seaweedfs-repair.md).
//!
//! SeaweedFS 4.18 deletes a copy whose last read or write has failed with an I/O error. The agent therefore has a hard
//! link to each file, which costs no space while the file exists.
//!
//! ```text
//!   files     the data, index and settings of one copy
//!   links     makes the links follow the server's files, and finds the copies that it has deleted
//!   verdict   decides whether a deleted copy is restored or discarded
//!   recovery  gathers the inputs for that, and acts
//!   restore   returns a copy to its server
//! ```

mod files;
mod links;
mod recovery;
mod restore;
mod verdict;

pub(super) use links::{Links, release};
pub(super) use recovery::run;
