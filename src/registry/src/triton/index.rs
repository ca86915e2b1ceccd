//! Triton's repository index, summarised by model.

use std::collections::BTreeMap;

use super::messages::ModelIndex;

/// Every directory of the model repository, whether loaded or not.
pub(crate) type Index = BTreeMap<String, ModelState>;

/// The state of all versions of a model.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ModelState {
    /// The highest ready version, which gets the requests that name none.
    pub(crate) serving: Option<u64>,
    /// Some version is being loaded or unloaded.
    pub(crate) is_changing: bool,
}

pub(super) fn summarize(entries: Vec<ModelIndex>) -> Index {
    let mut index = Index::new();
    for entry in entries {
        let model = index.entry(entry.name).or_default();
        match entry.state.as_str() {
            "READY" => model.serving = model.serving.max(entry.version.parse().ok()),
            "LOADING" | "UNLOADING" => model.is_changing = true,
            _ => {}
        }
    }
    index
}
