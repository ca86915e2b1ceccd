//! What an engine contributes to a record.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{EngineKind, Record, RecordChange, Shared};
use crate::{Change, ClusterId, Refusal, Tier, UnixMillis};

/// A value that can be stored in the log.
pub trait Data: Debug + Clone + Eq + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Debug + Clone + Eq + Serialize + DeserializeOwned + Send + Sync + 'static> Data for T {}

/// The records of one engine, by cluster name.
pub type Records<E> = BTreeMap<ClusterId, Shared<Record<E>>>;

/// The types and the state machine of one engine.
///
/// `Spec`, `Change` and `Job` must contain no map with integer keys: serde cannot decode one inside the internally tagged [`Change`].
pub trait Engine: Debug + Clone + Eq + Send + Sync + 'static {
    /// Which engine this is.
    const KIND: EngineKind;
    /// Policy from the configuration files. It has no secrets, addresses or paths.
    type Spec: Data;
    /// Facts that cannot be observed again. It is cloned for each change, so large parts belong in [`Shared`] chunks.
    type State: Data + Default;
    /// A change of the state.
    type Change: Data;
    /// The parameters and checkpoint of a long operation.
    type Job: Data;

    /// Applies a committed change.
    ///
    /// # Errors
    /// The change does not fit the state. Any modification is then discarded.
    fn apply(state: &mut Self::State, index: u64, at: UnixMillis, change: &Self::Change) -> Result<(), Refusal>;

    /// This engine's records in the tier.
    fn records(tier: &Tier) -> &Records<Self>;

    /// The log's form of a change. `why` is the operator's reason.
    fn to_log_change(change: Box<RecordChange<Self>>, why: Option<String>) -> Change;
}
