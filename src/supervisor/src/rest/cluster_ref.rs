//! Identifies a cluster of any engine.

use std::collections::BTreeMap;

use quorate_api::rest::EngineView;
use quorate_model::ClusterId;

use super::error::ApiError;

/// A cluster of any engine.
#[derive(Debug, Clone)]
pub(super) struct ClusterRef {
    pub(super) engine: EngineView,
    pub(super) name: String,
    /// Its key in the replicated state.
    pub(super) id: ClusterId,
}

impl ClusterRef {
    pub(super) fn named(engine: EngineView, name: &str) -> Self {
        Self {
            engine,
            name: name.to_owned(),
            id: name.into(),
        }
    }

    pub(super) fn is_mariadb(&self) -> bool {
        self.engine == EngineView::Mariadb
    }

    /// This cluster's entry in one of its engine's maps.
    pub(super) fn find_in<'a, T>(&self, by_name: &'a BTreeMap<String, T>) -> Result<&'a T, ApiError> {
        let found = by_name.get(&self.name);
        found.ok_or_else(|| ApiError::unknown("cluster", &self.name))
    }
}
