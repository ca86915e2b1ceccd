//! The lock file beside `hosts.yaml` or `quorate.yaml`: the site's clusters, and the defaults that it was installed with.
//!
//! A default can change between releases, but not under an installed site. A setting in the input overrules the lock
//! file, which then records it. Every run rewrites the file, before any other output.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use anyhow::Context as _;
use quorate_output::{Exit, Problem};
use quorate_router::KeylessScripts;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::config::{decode, kubectl_yaml, read_values};

const FORMAT: u32 = 1;
const NOTE: &str = "# Written by Quorate: this site's clusters, and the defaults that it was installed with. Keep it with the settings file.\n";
const RESTORE: &str = "restore it from version control or from a backup";

/// What an existing site has. A new site has the default, which is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Lock {
    /// The Kubernetes namespace of the clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace: Option<String>,
    /// The name of the routers without MariaDB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tier: Option<String>,
    /// Whether the Services and the `coredns` add-on lead to the client's own node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) node_local: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) mariadb: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) redis: BTreeMap<String, RedisLock>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) seaweedfs: BTreeMap<String, SeaweedfsLock>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) platform: Option<PlatformLock>,
    /// Whether `quorate init` has generated a backup key. A new one could not read the repository.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_backup_key: bool,
    /// Whether the site has ever declared an account. The task that locks removed ones must then stay.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_accounts: bool,
    /// The last line of the file, so that a truncated file is refused. Zero if it was not read from a file.
    pub(super) format: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RedisLock {
    /// Kubernetes cannot change the size in a claim template.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) disk_size: Option<String>,
    /// Whether `keyless_scripts` is `guard`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) guards_scripts: bool,
    /// Whether routers have an ACL user of their own. The servers of release 0.3.0 and older lack it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) router_user: bool,
}

impl RedisLock {
    /// Takes the settings that a generated router's `redis` section has.
    pub(crate) fn follow_router(&mut self, section: &Value) {
        self.guards_scripts = section["keyless_scripts"] == "guard";
        self.router_user = section["user"] == "quorate-router";
    }

    /// The default of `keyless_scripts` for a cluster with this lock, or for a new one.
    pub(crate) fn keyless_scripts(installed: Option<&Self>) -> KeylessScripts {
        if installed.is_none_or(|it| it.guards_scripts) {
            KeylessScripts::Guard
        } else {
            KeylessScripts::Allow
        }
    }
}

/// Each flag is false for a cluster that predates it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeaweedfsLock {
    /// Whether the default storage policy is enabled.
    pub(crate) default_policy: bool,
    /// Whether the volume servers keep space free for the kubelet. Disks that are already fuller would become read-only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keeps_free_space: bool,
    /// Whether `-dir` is a subdirectory of a pod's disk. Release 0.3.0 and older look for volumes only in its root.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) volumes_in_subdirectory: bool,
    /// The MariaDB cluster that has the filers' metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) database: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlatformLock {
    pub(crate) route: bool,
    pub(crate) own_s3_accounts: bool,
    /// The Triton pools that request an NVIDIA GPU and start without checking that they got one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) pools_without_gpu_check: BTreeSet<String>,
}

/// A command that generates a site's files, and the clusters that it was told to remove.
pub(crate) struct Removal<'a> {
    /// `init` or `manifests`.
    pub(crate) command: &'static str,
    pub(crate) dir: &'a Path,
    /// The values of `--remove-cluster`. A name that the site no longer has is ignored, so a command can be repeated.
    pub(crate) names: &'a [String],
}

impl Lock {
    /// Reads a lock file. If there is none, `migrate` derives it from the output of an earlier release.
    pub(crate) fn read(path: &Path, migrate: impl FnOnce() -> Result<Self, Problem>) -> Result<Self, Problem> {
        if fs::symlink_metadata(path).is_err_and(|error| is_absent(&error)) {
            return migrate();
        }
        let remedy = format!("{RESTORE}. If the generated files are intact, delete it: it is then derived from them");
        let shown = path.display();
        let parsed = read_values::<Self>(path).map_err(|mut problem| {
            problem.remedy = format!("if a later release wrote this lock file, use that release. Otherwise {remedy}");
            problem
        })?;
        if let Some(mistake) = parsed.pasted_values().first() {
            return Err(Problem::usage(format!("{shown}: {mistake}"), remedy));
        }
        match parsed.value.format {
            FORMAT if parsed.ignored_keys().is_empty() => Ok(parsed.value),
            0 | FORMAT => Err(Problem::usage(format!("`{shown}` is empty or incomplete"), remedy)),
            format => Err(Problem::usage(
                format!("`{shown}` has format {format}, and this release reads {FORMAT}"),
                "use the release that wrote it",
            )),
        }
    }

    /// The content of the file.
    pub(crate) fn text(&self) -> anyhow::Result<String> {
        let lock = Self {
            format: FORMAT,
            ..self.clone()
        };
        Ok(NOTE.to_owned() + &serde_saphyr::to_string(&lock).context("writing YAML")?)
    }

    /// Replaces the file, and syncs it: the output that it was derived from is overwritten next.
    pub(crate) fn write(&self, path: &Path) -> anyhow::Result<()> {
        quorate_fs::replace(path, self.text()?.as_bytes(), quorate_fs::Options::PRIVATE)
            .with_context(|| format!("writing `{}`", path.display()))
    }

    /// The clusters that `next` no longer has, each with its kind. A tier's routers pass to a MariaDB cluster of its name.
    fn removed<'a>(&'a self, next: &'a Self) -> Vec<(&'static str, &'a String)> {
        let tier = self.tier.iter().filter(|it| !next.mariadb.contains(*it));
        let tier = tier.filter(|it| next.tier.as_ref() != Some(*it));
        let mariadb = self.mariadb.difference(&next.mariadb);
        let redis = self.redis.keys().filter(|it| !next.redis.contains_key(*it));
        let seaweedfs = self.seaweedfs.keys().filter(|it| !next.seaweedfs.contains_key(*it));
        tier.map(|it| ("the routers of the tier", it))
            .chain(mariadb.map(|it| ("the MariaDB cluster", it)))
            .chain(redis.map(|it| ("the Redis Cluster", it)))
            .chain(seaweedfs.map(|it| ("the SeaweedFS cluster", it)))
            .collect()
    }

    /// Refuses a change to `next` that removes a cluster which `removal` does not name. `cause` is the subject of the
    /// message, and `keep` says how to keep the clusters.
    pub(crate) fn check_removals(
        &self,
        next: &Self,
        removal: &Removal<'_>,
        cause: &str,
        keep: &str,
    ) -> Result<(), Problem> {
        let removed = self.removed(next);
        let remains = |name: &&String| next.has_cluster(name) && removed.iter().all(|(_, it)| it != name);
        if let Some(name) = removal.names.iter().find(remains) {
            return Err(Problem::usage(
                format!("--remove-cluster names `{name}`, which the settings still have"),
                "remove it from the settings file, or omit the flag",
            ));
        }
        let refused = removed.iter().filter(|(_, name)| !removal.names.contains(name));
        let refused = Vec::from_iter(refused.map(|(kind, name)| format!("{kind} `{name}`")));
        if refused.is_empty() {
            return Ok(());
        }
        let flags = String::from_iter(removed.iter().map(|(_, name)| format!(" --remove-cluster {name}")));
        Err(Problem::usage(
            format!("{cause} would remove {} from this site", refused.join(", ")),
            format!(
                "{keep}. If you mean it, or the site was never installed, run `quorate {} {}{flags}`",
                removal.command,
                removal.dir.display()
            ),
        ))
    }

    fn has_cluster(&self, name: &str) -> bool {
        self.mariadb.contains(name) || self.redis.contains_key(name) || self.seaweedfs.contains_key(name)
    }

    /// The clusters in a supervisor's configuration, as any release has generated it.
    pub(crate) fn of_supervisor(config: &Value) -> Self {
        let entries = |key: &str| config[key].as_object().into_iter().flatten();
        let store = |cluster: &Value| SeaweedfsLock {
            default_policy: cluster["default_policy"] == true,
            ..SeaweedfsLock::default()
        };
        Self {
            tier: config["tier"].as_str().map(str::to_owned),
            mariadb: entries("clusters").map(|(name, _)| name.clone()).collect(),
            redis: entries("redis")
                .map(|(name, _)| (name.clone(), RedisLock::default()))
                .collect(),
            seaweedfs: entries("seaweedfs")
                .map(|(name, it)| (name.clone(), store(it)))
                .collect(),
            ..Self::default()
        }
    }
}

/// The documents of a file that an earlier release generated; none if it does not exist. Each must have the key
/// `required`, so that a damaged file is not taken for one without settings.
pub(crate) fn read_output(path: &Path, required: &str) -> Result<Option<Vec<Value>>, Problem> {
    let text = match fs::read(path).and_then(|bytes| decode(&bytes)) {
        Ok(text) => text,
        Err(error) if is_absent(&error) => return Ok(None),
        Err(error) => return Err(unusable_output(path, "cannot be read").because(error)),
    };
    let documents =
        kubectl_yaml::parse(&text).map_err(|error| unusable_output(path, &format!("is damaged at line {error}")))?;
    if documents.is_empty() || documents.iter().any(|it| it.get(required).is_none()) {
        return Err(unusable_output(path, "is empty or damaged"));
    }
    Ok(Some(documents))
}

/// The error for a generated file that is needed to create the lock file.
pub(crate) fn unusable_output(path: &Path, state: &str) -> Problem {
    Problem::new(
        format!(
            "`{}` {state}, so the settings of the installed site are unknown",
            path.display()
        ),
        format!(
            "{RESTORE}. If the site was never installed, copy the settings file into an empty directory, and use that"
        ),
    )
    .exiting(Exit::Refused)
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}
