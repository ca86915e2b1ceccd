//! Reads and writes the settings that the filers store, `filer.conf` and the policy file, and probes filers and
//! gateways. The policy file is Quorate's own, and has the wanted number of copies for each bucket or directory.
//!
//! `filer.conf` sets the replication of new data by path. It is written as an entry with inline content: an uploaded
//! file would need a writable volume, and the upload could take effect late. Filers reload it asynchronously, so a
//! change is verified by the replication that they then assign.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::seaweedfs::{FilerConfig, Placement, PolicyEdit, PolicyFile, RuleChanges, VolumeId, path_of};
use tokio::time::sleep;

use crate::address::http_address;
use crate::call::Server;
use crate::messages::filer::{
    Assign, AssignResponse, Attributes, CreateEntry, Entry, FilerConfiguration, Lookup, LookupResponse,
};
use crate::messages::master::{ClusterNodes, ListNodes};
use crate::messages::{Empty, ErrorReply};
use crate::refusal::ServerErrorKind;
use crate::rules::{Rules, placement};
use crate::{Client, Error, watch};

/// The liveness probe. A server that rejects it as unknown is alive too.
pub(crate) const PING: &str = "/filer_pb.SeaweedFiler/Ping";
/// The timeout of calls that normally take milliseconds.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of `AssignVolume`. It takes longer if a new volume is needed, but nothing depends on the reply.
const ASSIGN_TIMEOUT: Duration = Duration::from_secs(1);
/// The most polls for new rules to take effect. A filer reloads them within milliseconds, or after 1.7 s if it has just
/// started.
const POLLS_MAX: u32 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the rules are written before a filer that does not apply them counts as an error.
const WRITES_MAX: u32 = 2;
/// The directory and name of the filers' rules.
const RULES: (&str, &str) = ("/etc/seaweedfs", "filer.conf");
/// The policy file.
const POLICIES: (&str, &str) = ("/etc/quorate", "storage-policy.json");
/// Holds one file per bucket, its *repair marker*, which changes with each repair and which S3 routers poll.
const REPAIRS: &str = "/etc/quorate/repairs";
/// The mode of the written files: world-readable.
pub(crate) const MODE: u32 = 0o644;

impl Client {
    /// The SeaweedFS release that the tests run.
    pub const TESTED_VERSION: (u32, u32) = (4, 18);

    /// Reads the policy file and the replication rules.
    ///
    /// # Errors
    /// No filer answers, or `filer.conf` is unreadable.
    pub async fn filer_config(&self) -> Result<FilerConfig, Error> {
        let filer = self.filer().await?;
        let (file, file_error) = match policies(&filer).await {
            Err(error) if error.is_settings_error() => (None, Some(error.with_cause())),
            file => (file?, None),
        };
        let (settings, rules) = (configuration(&filer).await?, rules(&filer).await?);
        let fallback = match placement(&settings.replication) {
            Some(own) => own,
            None => placement(&self.leader_with_config().await?.1.replication).unwrap_or_default(),
        };
        let (base_replication, default_rule) = rules.root(fallback);
        Ok(FilerConfig {
            file,
            file_error,
            buckets_dir: format!("{}/", settings.buckets.trim_end_matches('/')),
            base_replication,
            default_rule,
            rules: rules.paths(),
        })
    }

    /// Whether the bucket or path of a collection exists.
    ///
    /// # Errors
    /// No filer answers, or its store does not.
    pub async fn has_folder(&self, collection: &str) -> Result<bool, Error> {
        let filer = self.filer().await?;
        exists(&filer, &prefix(&buckets_folder(&filer).await?, collection)).await
    }

    /// Checks that the filer at `host:port` or `host:port.grpcport` can read its store. It needs no master.
    ///
    /// # Errors
    /// The filer does not answer, or its store does not.
    pub async fn check_filer(&self, address: &str) -> Result<(), Error> {
        let filer = self.ping(address, PING, CALL_TIMEOUT).await;
        let filer = filer.ok_or_else(|| Error::NoFiler(address.to_owned()))?;
        exists(&filer, REPAIRS).await.map(drop)
    }

    pub(crate) async fn set_policies(&self, file: &PolicyFile, now_unix_s: i64) -> Result<(), Error> {
        let text = serde_json::to_vec_pretty(file).unwrap_or_default();
        write(&self.filer().await?, POLICIES, text, now_unix_s).await
    }

    /// Applies changes to `filer.conf`, leaving other rules as they are. A replication of none restores the default. It
    /// waits until the filers apply the rules, since one that reloads late would still use the old ones.
    ///
    /// # Errors
    /// No filer answers, or one refuses or does not apply the rules.
    pub(crate) async fn set_rules(&self, changes: &RuleChanges, now_unix_s: i64) -> Result<(), Error> {
        let filers = self.filers().await?;
        let Some(filer) = filers.first() else { return Ok(()) };
        let buckets = buckets_folder(filer).await?;
        // Testing the rule of a bucket that does not exist would create volumes for it.
        let mut present = BTreeMap::new();
        for (bucket, placement) in changes.set.iter().filter(|(key, _)| *key != PolicyEdit::DEFAULT_KEY) {
            if let Some(placement) = placement
                && exists(filer, &prefix(&buckets, bucket)).await?
            {
                present.insert(bucket.clone(), *placement);
            }
        }
        // Read last, because gateways write lifecycle rules without a lock.
        let mut all = rules(filer).await?;
        // These paths lose their own replication, and inherit that of their parent.
        for prefix in &changes.inherit {
            all.set(prefix, None);
        }
        for (bucket, placement) in &changes.set {
            let replication = placement.map(|placement| placement.to_string());
            // `path_of` decodes the collection name that Quorate gives to a directory outside the buckets.
            match path_of(bucket) {
                Some(path) => all.set_with_collection(&path, bucket, replication),
                None if bucket == PolicyEdit::DEFAULT_KEY => all.set_root(replication),
                None => all.set(&prefix(&buckets, bucket), replication),
            }
        }
        let some_are_absent = present.len() < changes.set.values().flatten().count();
        let probe = some_are_absent.then(|| all.add_probe());
        for _ in 0..WRITES_MAX {
            // Write through every filer: one that has just started learns late of the others' writes.
            for filer in &filers {
                write(filer, RULES, all.text(), now_unix_s).await?;
            }
            for _ in 0..POLLS_MAX {
                if have_loaded_probe(&filers, probe.as_deref()).await
                    && all_filers_apply(&filers, &buckets, &present).await
                {
                    return remove_probes(filer, now_unix_s).await;
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        filer.check_reply(
            "CreateEntry",
            "a filer's active rules differ from filer.conf".to_owned(),
        )
    }

    /// Changes a bucket's repair marker, so that routers evict what they may have cached from a damaged copy.
    pub(crate) async fn mark_repaired(&self, bucket: &str, volume: VolumeId) -> Result<(), Error> {
        // Volumes can be used without any filer.
        if self.list_nodes("filer").await?.is_empty() {
            return Ok(());
        }
        let filer = self.filer().await?;
        let before = read(&filer, (REPAIRS, bucket)).await?.unwrap_or_default();
        let (count, _): (u64, VolumeId) = serde_json::from_slice(&before).unwrap_or_default();
        // The volume id distinguishes concurrent repairs that have read the same count.
        let marker = format!("[{},{volume}]", count.wrapping_add(1));
        write(&filer, (REPAIRS, bucket), marker.into_bytes(), 0).await
    }

    /// The lowest major and minor version among the S3 gateways that the masters list. Old releases list no gateways, so the
    /// filers stand in for them.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn oldest_gateway_version(&self) -> Result<Option<(u32, u32)>, Error> {
        let (gateways, filers) = (self.oldest_version("s3").await?, self.oldest_version("filer").await?);
        Ok(gateways
            .into_iter()
            .chain(filers.filter(|version| *version < Self::TESTED_VERSION))
            .min())
    }

    async fn oldest_version(&self, kind: &str) -> Result<Option<(u32, u32)>, Error> {
        let request = ListNodes { kind: kind.to_owned() };
        let call = "/master_pb.Seaweed/ListClusterNodes";
        let listed: ClusterNodes = self.leader().await?.unary(call, request, CALL_TIMEOUT).await?;
        let versions = listed.nodes.iter().filter_map(|node| {
            let (major, minor) = node.version.split(' ').find_map(|word| word.split_once('.'))?;
            Some((major.parse().ok()?, minor.parse().ok()?))
        });
        Ok(versions.min())
    }

    /// Any filer that answers.
    pub(crate) async fn filer(&self) -> Result<Server, Error> {
        let mut all = self.filers().await?;
        Ok(all.swap_remove(0))
    }

    /// All filers that answer, at least one.
    async fn filers(&self) -> Result<Vec<Server>, Error> {
        let (mut present, mut silent) = (Vec::new(), Vec::new());
        let mut probe_registered = self.probe_registered("filer", watch::PING_TIMEOUT).await?;
        // The short timeout keeps a hung filer from delaying the others. If none answers, all may only be busy.
        if probe_registered.iter().all(|(_, filer)| filer.is_none()) {
            probe_registered = self.probe_registered("filer", watch::CALL_TIMEOUT).await?;
        }
        for (address, filer) in probe_registered {
            match filer {
                Some(filer) => present.push(filer),
                None => silent.push(address),
            }
        }
        if present.is_empty() {
            return Err(Error::NoFiler(silent.join(", ")));
        }
        Ok(present)
    }

    /// Whether each filer that the masters list responds, by `host:port`. A hung filer stays listed.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn probe_filers(&self) -> Result<BTreeMap<String, bool>, Error> {
        self.probe_all("filer").await
    }

    /// The same for S3 gateways, whose listed port is their gRPC port.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn probe_gateways(&self) -> Result<BTreeMap<String, bool>, Error> {
        self.probe_all("s3").await
    }

    /// Whether a gateway responds at the address that the masters once listed.
    pub async fn probe_gateway(&self, address: &str) -> bool {
        self.ping(&with_grpc_port(address), PING, watch::CALL_TIMEOUT)
            .await
            .is_some()
    }

    async fn probe_all(&self, kind: &str) -> Result<BTreeMap<String, bool>, Error> {
        let probe_registered = self.probe_registered(kind, watch::CALL_TIMEOUT).await?.into_iter();
        Ok(probe_registered
            .map(|(address, server)| (address, server.is_some()))
            .collect())
    }

    /// The servers of a kind that are registered with the masters, each with a connection if it responds.
    async fn probe_registered(&self, kind: &str, limit: Duration) -> Result<Vec<(String, Option<Server>)>, Error> {
        let dial = async |address: String| {
            let display_address = http_address(&address).to_owned();
            let call_address = if kind != "filer" && display_address == address {
                with_grpc_port(&address)
            } else {
                address
            };
            (display_address, self.ping(&call_address, PING, limit).await)
        };
        Ok(join_all(self.list_nodes(kind).await?.into_iter().map(dial)).await)
    }
}

/// Converts a gateway's listed address, which has only the gRPC port, to `host:port.grpcport`.
fn with_grpc_port(address: &str) -> String {
    let port = address.rsplit(':').next().unwrap_or_default();
    format!("{address}.{port}")
}

/// Whether no filer assigns a replication that differs from `rules`.
async fn all_filers_apply(filers: &[Server], buckets: &str, rules: &BTreeMap<String, Placement>) -> bool {
    for filer in filers {
        for (bucket, placement) in rules {
            let now = assigned_replication(filer, &prefix(buckets, bucket)).await;
            if now.is_some_and(|now| now != placement.to_string()) {
                return false;
            }
        }
    }
    true
}

/// Whether all responsive filers have loaded the rules that contain this [probe](Rules::add_probe).
async fn have_loaded_probe(filers: &[Server], probe: Option<&str>) -> bool {
    let Some(probe) = probe else { return true };
    // A filer with the old rules forwards the request to the master. The invalid replication keeps that from creating a
    // volume.
    let replies = join_all(filers.iter().map(|filer| assign(filer, probe, "invalid"))).await;
    replies
        .iter()
        .flatten()
        .all(|it| ServerErrorKind::of("AssignVolume", &it.error) == Some(ServerErrorKind::PathReadOnly))
}

/// Removes the probe rules. It reads the file again, since other writers may have changed it.
async fn remove_probes(filer: &Server, now_unix_s: i64) -> Result<(), Error> {
    let mut all = rules(filer).await?;
    if all.remove_probes() {
        write(filer, RULES, all.text(), now_unix_s).await?;
    }
    Ok(())
}

/// The replication that a filer currently assigns under `path`. None while no volume can take such data.
async fn assigned_replication(filer: &Server, path: &str) -> Option<String> {
    let assigned = assign(filer, path, "").await?;
    assigned.error.is_empty().then_some(assigned.replication)
}

/// Requests a file id under `path`. With an empty `replication`, the filer applies its rules.
async fn assign(filer: &Server, path: &str, replication: &str) -> Option<AssignResponse> {
    let request = Assign {
        count: 1,
        replication: replication.to_owned(),
        path: format!("{path}quorate"),
    };
    let call = "/filer_pb.SeaweedFiler/AssignVolume";
    filer.unary(call, request, ASSIGN_TIMEOUT).await.ok()
}

fn prefix(buckets: &str, collection: &str) -> String {
    path_of(collection).unwrap_or_else(|| format!("{}/{collection}/", buckets.trim_end_matches('/')))
}

async fn configuration(filer: &Server) -> Result<FilerConfiguration, Error> {
    filer
        .unary("/filer_pb.SeaweedFiler/GetFilerConfiguration", Empty {}, CALL_TIMEOUT)
        .await
}

pub(crate) async fn buckets_folder(filer: &Server) -> Result<String, Error> {
    Ok(configuration(filer).await?.buckets)
}

async fn policies(filer: &Server) -> Result<Option<PolicyFile>, Error> {
    read(filer, POLICIES).await?.as_deref().map(parse_policies).transpose()
}

fn parse_policies(text: &[u8]) -> Result<PolicyFile, Error> {
    let file: PolicyFile = serde_json::from_slice(text).map_err(|source| unreadable(POLICIES, source))?;
    let default = file.default.and_then(|it| it.resolve(Placement::default()));
    let own = file.buckets.iter().map(|(name, policy)| (name.as_str(), *policy));
    let invalid = own
        .chain(default.map(|policy| ("default", policy)))
        .find(|(_, policy)| !policy.is_valid());
    match invalid {
        Some((name, _)) => Err(Error::InvalidPolicy(name.escape_debug().to_string())),
        None => Ok(file),
    }
}

async fn rules(filer: &Server) -> Result<Rules, Error> {
    let text = read(filer, RULES).await?.unwrap_or_default();
    Rules::parse(&text).map_err(|source| unreadable(RULES, source))
}

fn unreadable((folder, name): (&str, &str), source: serde_json::Error) -> Error {
    Error::Unreadable {
        path: format!("{folder}/{name}"),
        source,
    }
}

async fn exists(filer: &Server, folder: &str) -> Result<bool, Error> {
    let (parent, name) = folder.trim_end_matches('/').rsplit_once('/').unwrap_or_default();
    let parent = if parent.is_empty() { "/" } else { parent };
    Ok(read(filer, (parent, name)).await?.is_some())
}

/// The inline content of a file; none if it does not exist.
async fn read(filer: &Server, (folder, name): (&str, &str)) -> Result<Option<Vec<u8>>, Error> {
    let request = Lookup {
        folder: folder.to_owned(),
        name: name.to_owned(),
    };
    let call = "/filer_pb.SeaweedFiler/LookupDirectoryEntry";
    match filer.unary::<_, LookupResponse>(call, request, CALL_TIMEOUT).await {
        Ok(found) => {
            let entry = found.entry.unwrap_or_default();
            if entry.content.is_empty() && entry.attributes.is_some_and(|attributes| attributes.size > 0) {
                // The file was uploaded, so its content is in a volume and rewriting the entry would lose it.
                return Err(Error::Uploaded {
                    path: format!("{folder}/{name}"),
                });
            }
            Ok(Some(entry.content))
        }
        Err(error) if ServerErrorKind::NoSuchEntry.matches(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

async fn write(filer: &Server, (folder, name): (&str, &str), content: Vec<u8>, now_unix_s: i64) -> Result<(), Error> {
    let attributes = Attributes {
        size: u64::try_from(content.len()).unwrap_or_default(),
        modified: now_unix_s,
        mode: MODE,
        created: now_unix_s,
        ttl_s: 0,
    };
    let entry = Entry {
        name: name.to_owned(),
        attributes: Some(attributes),
        content,
    };
    let request = CreateEntry {
        folder: folder.to_owned(),
        entry: Some(entry),
    };
    let call = "/filer_pb.SeaweedFiler/CreateEntry";
    let ErrorReply { error } = filer.unary(call, request, CALL_TIMEOUT).await?;
    filer.check_reply(call, error)
}

#[cfg(test)]
mod tests {
    use quorate_model::seaweedfs::{FailureDomain, Policy};

    use super::*;

    #[test]
    fn the_policies_and_rules_of_release_419b4bb8_load() {
        let release = concat!(env!("CARGO_MANIFEST_DIR"), "/../../src/app/tests/releases/419b4bb8");
        let stored = |(_, name): (&str, &str)| std::fs::read(format!("{release}/{name}")).unwrap();
        let policy = |copies, minimum, failure_domain, grace_s, rate_mib| Policy {
            copies,
            minimum,
            failure_domain,
            grace_s,
            rate_mib,
        };
        let expected = BTreeMap::from([
            (
                "photos".to_owned(),
                policy(3, 2, FailureDomain::Racks, Some(120), Some(16)),
            ),
            (
                "_data_logs".to_owned(),
                policy(2, 1, FailureDomain::Servers, None, None),
            ),
        ]);
        let kept = parse_policies(&stored(POLICIES)).unwrap();
        assert_eq!(kept.buckets, expected);
        let rules = Rules::parse(&stored(RULES)).unwrap();
        assert_eq!(rules.replication("/buckets/photos/").as_deref(), Some("020"));
        assert_eq!(rules.paths()["/data/logs/"].collection.as_deref(), Some("_data_logs"));
    }
}
