//! Resolves the cluster that a request names, among those that its token may use.
//!
//! The backups are listed as one more cluster.

use quorate_api::rest::{EngineView, ErrorCode};
use quorate_model::{ClusterId, backup};

use super::api::Api;
use super::cluster_ref::ClusterRef;
use super::error::ApiError;
use super::keys::ClusterAccess;

impl Api {
    /// Every cluster that the caller may use.
    pub(super) fn visible(&self, caller: &impl ClusterAccess) -> Vec<ClusterRef> {
        let directory = self.clusters.load();
        let mariadb = directory.iter().map(|(id, listed)| ClusterRef {
            id: id.clone(),
            ..ClusterRef::named(EngineView::Mariadb, &listed.name)
        });
        let (redis, seaweedfs) = (self.engines.redis.keys(), self.engines.seaweedfs.keys());
        let has_backup = self.engines.backup.is_some() && !caller.is_restricted();
        mariadb
            .chain(redis.map(|name| ClusterRef::named(EngineView::Redis, name)))
            .chain(seaweedfs.map(|name| ClusterRef::named(EngineView::Seaweedfs, name)))
            .chain(has_backup.then(|| ClusterRef::named(EngineView::Backup, backup::NAME)))
            .filter(|cluster| caller.may_see(&cluster.name))
            .collect()
    }

    /// The clusters that `wanted` names, or all. A cluster outside the token's scope is reported as unknown.
    pub(super) fn select(
        &self,
        caller: &impl ClusterAccess,
        wanted: Option<&str>,
    ) -> Result<Vec<ClusterRef>, ApiError> {
        let mut found = self.visible(caller);
        found.retain(|it| wanted.is_none_or(|wanted| it.engine.selects(&it.name, wanted) || it.id.as_str() == wanted));
        match wanted {
            Some(wanted) if found.is_empty() => Err(ApiError::unknown("cluster", wanted)),
            None if found.is_empty() && caller.is_restricted() => Err(ApiError::new(
                ErrorCode::Forbidden,
                "the token is valid for none of these supervisors' clusters",
                "use another token",
            )),
            _ => Ok(found),
        }
    }

    /// As [`Api::select`], but a MariaDB cluster's name without the `ENGINE/` prefix also selects all clusters of
    /// the other engines, for compatibility.
    pub(super) fn scope(&self, caller: &impl ClusterAccess, wanted: Option<&str>) -> Result<Vec<ClusterRef>, ApiError> {
        let mut found = self.select(caller, wanted)?;
        if wanted.is_some_and(|wanted| !wanted.contains('/')) && found.iter().any(ClusterRef::is_mariadb) {
            found.retain(ClusterRef::is_mariadb);
            found.extend(self.visible(caller).into_iter().filter(|it| !it.is_mariadb()));
        }
        Ok(found)
    }

    /// One cluster of any engine. MariaDB takes precedence, so that a request without a name keeps its meaning.
    pub(super) fn any_cluster(
        &self,
        caller: &impl ClusterAccess,
        wanted: Option<&str>,
    ) -> Result<ClusterRef, ApiError> {
        let mut found = self.select(caller, wanted)?;
        if found.iter().any(ClusterRef::is_mariadb) {
            found.retain(ClusterRef::is_mariadb);
        } else if found.len() > 1 {
            found.retain(|it| it.engine != EngineView::Backup);
        }
        only(&found, "cluster")
    }

    /// One cluster of `engine`. The name is optional if there is only one.
    pub(super) fn cluster_of(
        &self,
        caller: &impl ClusterAccess,
        engine: EngineView,
        wanted: Option<&str>,
    ) -> Result<ClusterRef, ApiError> {
        let mut found = self.select(caller, wanted)?;
        found.retain(|it| it.engine == engine);
        if found.is_empty() && wanted.is_none() && caller.is_restricted() {
            let message = format!("the token is valid for no {engine} cluster");
            return Err(ApiError::new(ErrorCode::Forbidden, message, "use another token"));
        }
        let name = wanted.map(|name| format!(" `{name}`")).unwrap_or_default();
        only(&found, &format!("{engine} cluster{name}"))
    }

    /// The id of one MariaDB cluster.
    pub(super) fn cluster(&self, caller: &impl ClusterAccess, wanted: Option<&str>) -> Result<ClusterId, ApiError> {
        Ok(self.cluster_of(caller, EngineView::Mariadb, wanted)?.id)
    }
}

/// The only candidate. `sought` names it in the error.
pub(super) fn only(found: &[ClusterRef], sought: &str) -> Result<ClusterRef, ApiError> {
    match found {
        [one] => Ok(one.clone()),
        [] => Err(ApiError::new(
            ErrorCode::Unknown,
            format!("there is no {sought}"),
            "see `quorate status`",
        )),
        several => {
            let names: Vec<&str> = several.iter().map(|it| it.name.as_str()).collect();
            Err(ApiError::new(
                ErrorCode::Invalid,
                format!("there are several clusters: {}", names.join(", ")),
                "select one with `--cluster NAME`, or with `cluster` in the request",
            ))
        }
    }
}
