//! Reads the previous run's output from a folder. Defaults must not change for a tier that may have been installed from
//! it.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_output::Problem;
use serde_json::Value;

use super::values::{FILE, Values};
use super::{kubectl_yaml, routers, sidecar};

/// A folder before it is written again.
pub(super) struct Previous {
    dir: PathBuf,
    /// A supervisor's configuration; null in a new folder.
    supervisor: Value,
}

impl Previous {
    pub(super) fn read(dir: &Path) -> Self {
        let supervisor = documents(&dir.join("config/supervisor-0.yaml"))
            .pop()
            .unwrap_or_default();
        Self {
            dir: dir.to_owned(),
            supervisor,
        }
    }

    /// Whether a SeaweedFS cluster had the default policy; none if it is new.
    pub(super) fn default_policy(&self, store: &str) -> Option<bool> {
        Some(self.supervisor["seaweedfs"].get(store)?["default_policy"] == true)
    }

    /// The size in a Redis cluster's claim template; none if the cluster is new.
    pub(super) fn claim_size(&self, cluster: &str) -> Option<String> {
        let size = |set: &Value| {
            set.pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage")?
                .as_str()
                .map(str::to_owned)
        };
        documents(&self.dir.join(format!("{cluster}.yaml")))
            .iter()
            .find_map(size)
    }

    /// Whether a server of a SeaweedFS cluster had this flag; none if the cluster is new.
    pub(super) fn has_flag(&self, store: &str, flag: &str) -> Option<bool> {
        let text = fs::read_to_string(self.dir.join(format!("{store}.yaml"))).ok()?;
        Some(text.contains(&format!("-{flag}=")))
    }

    /// Whether the volume servers of a SeaweedFS cluster had the root of their disks as `-dir`.
    pub(super) fn has_volumes_in_root(&self, store: &str) -> bool {
        let text = fs::read_to_string(self.dir.join(format!("{store}.yaml")));
        text.is_ok_and(|text| !text.contains(quorate_seaweedfs::VOLUMES_SUBDIRECTORY))
    }

    /// Refuses settings that would drop a cluster or move the filers' metadata as a side effect.
    pub(super) fn check(&self, values: &Values) -> Result<(), Problem> {
        self.keeps_router_groups(values)?;
        for (path, store) in values.seaweedfs.with_paths("seaweedfs") {
            if store.database.is_none()
                && let Some(next) = values.filer_database(store)
                && let Some(present) = self.filer_database(&store.name).filter(|present| present != next)
            {
                return Err(Problem::usage(
                    format!(
                        "{FILE}: the filer store of `{}` would change from `{present}` to `{next}`, which has none of its objects",
                        store.name
                    ),
                    format!("set {path}.database to `{present}`"),
                ));
            }
        }
        Ok(())
    }

    /// Adding `clusters: {second: {}}` is rarely meant to drop the default cluster, and the supervisors would not start without it.
    fn keeps_router_groups(&self, values: &Values) -> Result<(), Problem> {
        let files = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let names = files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".yaml")?.to_owned()));
        let mut groups = names.filter(|name| self.dir.join(sidecar::folder(name)).is_dir());
        let is_tier = |name: &str| self.supervisor["tier"] == name;
        let is_kept = |name: &str| values.clusters.contains_key(name) || (is_tier(name) && values.tier() == Some(name));
        match groups.find(|name| !is_kept(name)) {
            None => Ok(()),
            Some(name) if is_tier(&name) => Err(Problem::usage(
                format!("{FILE}: the routers and sidecars of `{name}` would be dropped"),
                format!("add `tier: {name}`. If the tier was never installed, delete {name}.yaml"),
            )),
            Some(name) => Err(Problem::usage(
                format!("{FILE}: `clusters` no longer has `{name}`"),
                format!(
                    "name it there too. If it was never installed, or was ended with `quorate cluster remove`, delete {name}.yaml"
                ),
            )),
        }
    }

    /// The MariaDB cluster whose sidecar the filers had.
    fn filer_database(&self, store: &str) -> Option<String> {
        let objects = documents(&self.dir.join(format!("{store}.yaml")));
        let volumes = objects
            .iter()
            .filter_map(|it| it["spec"]["template"]["spec"]["volumes"].as_array());
        let prefix = routers::secret("", true);
        volumes
            .flatten()
            .find_map(|it| Some(it["secret"]["secretName"].as_str()?.strip_prefix(&prefix)?.to_owned()))
    }
}

pub(super) fn documents(path: &Path) -> Vec<Value> {
    kubectl_yaml::parse(&fs::read_to_string(path).unwrap_or_default()).unwrap_or_default()
}
