//! Operations that span the database and the bucket.
//!
//! An object is written before its row and deleted after it, so an interruption leaves at most an orphaned object.

pub(crate) mod chunks;
mod commit;
pub(crate) mod ensembles;
mod prune;

pub(crate) use commit::commit;
pub(crate) use prune::prune;

use crate::bucket::Bucket;
use crate::store::Store;

/// The registry's storage.
pub(crate) struct Catalog {
    pub(crate) store: Store,
    pub(crate) bucket: Bucket,
}
