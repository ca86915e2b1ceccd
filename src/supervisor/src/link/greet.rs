//! Authorizes a link by checking the peer's hello, its first message, against its certificate and the configuration.

use std::collections::BTreeSet;
use std::sync::Arc;

use arc_swap::ArcSwap;
use quorate_api::link::{Hello, PROTOCOL, Peer, RefusalCode};
use quorate_api::tls::{Certificate, PeerName, Role};
use quorate_model::cluster::EngineKind;
use quorate_model::{ClusterId, SupervisorId};

use crate::engines::Engines;
use crate::mariadb::controllers::Directory;

/// The longest name of a SeaweedFS agent, which no certificate limits.
const NODE_BYTES_MAX: usize = 255;

/// An accepted peer.
#[derive(Debug)]
pub(super) struct Identity {
    /// The name of a Redis or SeaweedFS agent's cluster; otherwise the id in the hello.
    pub(super) cluster: ClusterId,
    pub(super) peer: PeerName,
}

/// The configuration against which a peer is checked.
#[derive(Debug, Clone)]
pub(crate) struct AdmissionRules {
    /// This supervisor.
    pub(crate) me: SupervisorId,
    /// The clusters, with their nodes and routers.
    pub(crate) clusters: Arc<ArcSwap<Directory>>,
    /// The id that peers outside any MariaDB cluster use.
    pub(crate) tier: ClusterId,
    /// The Redis and SeaweedFS clusters.
    pub(crate) engines: Arc<Engines>,
    /// Configured supervisors.
    pub(crate) supervisors: BTreeSet<String>,
}

impl AdmissionRules {
    /// Accepts or refuses a peer with this certificate.
    pub(super) fn identify(&self, hello: &Hello, certificate: &Certificate) -> Result<Identity, (RefusalCode, String)> {
        self.check(hello, certificate)?;
        let cluster = match &hello.peer {
            Peer::RedisAgent { cluster, .. } => {
                select(EngineKind::Redis, cluster.as_deref(), self.engines.redis.keys())?
            }
            Peer::SeaweedfsAgent { cluster, node } => {
                if node.is_empty() || node.len() > NODE_BYTES_MAX || node.contains(char::is_control) {
                    let why = format!(
                        "the node name must be 1 to {NODE_BYTES_MAX} bytes of printable text; correct `--node`"
                    );
                    return Err((RefusalCode::WrongName, why));
                }
                select(EngineKind::Seaweedfs, cluster.as_deref(), self.engines.seaweedfs.keys())?
            }
            Peer::Backup { .. } if self.engines.backup.is_none() => {
                let why = "backups are not configured; add `backup: {}` to the supervisors' configuration";
                return Err((RefusalCode::UnknownPeer, why.to_owned()));
            }
            // The worker receives the addresses and jobs of all clusters, so its certificate must cover them all.
            Peer::Backup { .. } => match self.clusters.load().keys().find(|id| !certificate.is_for(id.as_str())) {
                None => self.tier.clone(),
                Some(id) => {
                    let why =
                        format!("the backup worker's certificate lacks cluster `{id}`; issue it for all clusters");
                    return Err((RefusalCode::ForeignCluster, why));
                }
            },
            Peer::Agent { .. } | Peer::Router { .. } | Peer::Supervisor { .. } => hello.cluster.clone(),
        };
        Ok(Identity {
            cluster,
            peer: claimed(&hello.peer),
        })
    }

    fn check(&self, hello: &Hello, certificate: &Certificate) -> Result<(), (RefusalCode, String)> {
        let name = &certificate.holder;
        if hello.protocol != PROTOCOL {
            let why = format!(
                "this supervisor speaks protocol {PROTOCOL}, not {}; run the same version on both sides",
                hello.protocol
            );
            return Err((RefusalCode::Protocol, why));
        }
        let claimed = claimed(&hello.peer);
        // SeaweedFS servers may share one certificate.
        if claimed.role != name.role || (claimed.name != name.name && name.role != Role::Seaweedfs) {
            let why = format!("the certificate is for {name}, not for {claimed}; use the certificate of {claimed}");
            return Err((RefusalCode::WrongName, why));
        }
        let known = if name.role == Role::Supervisor {
            // A supervisor's link covers all clusters, and may name one that is not committed here yet.
            self.supervisors.contains(&name.name) && name.name != self.me.as_str()
        } else {
            self.is_of_cluster(hello, certificate)?
        };
        if known {
            return Ok(());
        }
        let why = format!("{name} is not declared; add it to the supervisors' configuration");
        Err((RefusalCode::UnknownPeer, why))
    }

    /// Whether an agent or router is declared in the cluster that its hello names.
    fn is_of_cluster(&self, hello: &Hello, certificate: &Certificate) -> Result<bool, (RefusalCode, String)> {
        let clusters = self.clusters.load();
        let (cluster, name) = (&hello.cluster, &certificate.holder);
        let listed = clusters.get(cluster);
        if listed.is_none() && *cluster != self.tier {
            let known: BTreeSet<&str> = clusters.keys().chain([&self.tier]).map(ClusterId::as_str).collect();
            let known = Vec::from_iter(known);
            let why = format!(
                "cluster `{cluster}` is not supervised here, `{}` is; correct the cluster id or the addresses of the supervisors",
                known.join("`, `")
            );
            return Err((RefusalCode::ForeignCluster, why));
        }
        if !certificate.is_for(cluster.as_str()) {
            let theirs = certificate.clusters.join("`, `");
            let why = format!("the certificate of {name} is for cluster `{theirs}`, not for `{cluster}`");
            return Err((RefusalCode::ForeignCluster, why));
        }
        Ok(match name.role {
            Role::Agent => listed.is_some_and(|listed| listed.nodes.contains(&name.name)),
            Role::Router => listed
                .and_then(|listed| listed.routers.as_ref())
                .is_none_or(|them| them.contains(&name.name)),
            Role::Redis | Role::Seaweedfs | Role::Backup => true,
            Role::Supervisor => false,
        })
    }
}

/// The configured cluster that an agent names, or the only one.
fn select<'a>(
    engine: EngineKind,
    wanted: Option<&'a str>,
    configured: impl Iterator<Item = &'a String>,
) -> Result<ClusterId, (RefusalCode, String)> {
    let configured: Vec<&str> = configured.map(String::as_str).collect();
    let why = match (wanted, configured.as_slice()) {
        (None, [only]) => return Ok((*only).into()),
        (Some(name), all) if all.contains(&name) => return Ok(name.into()),
        (_, []) => format!("no {engine} cluster is supervised here; add it to the supervisors' configuration"),
        (_, all) => format!(
            "the agent names no supervised {engine} cluster; set `--cluster` to one of: {}",
            all.join(", ")
        ),
    };
    Err((RefusalCode::ForeignCluster, why))
}

fn claimed(peer: &Peer) -> PeerName {
    let (role, name) = match peer {
        Peer::Agent { node } => (Role::Agent, node.as_str()),
        Peer::Router { router } => (Role::Router, router.as_str()),
        Peer::Supervisor { supervisor } => (Role::Supervisor, supervisor.as_str()),
        Peer::Backup { worker } => (Role::Backup, worker.as_str()),
        Peer::RedisAgent { node, .. } => (Role::Redis, node.as_str()),
        Peer::SeaweedfsAgent { node, .. } => (Role::Seaweedfs, node.as_str()),
    };
    PeerName {
        role,
        name: name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::tls::Validity;
    use tokio::sync::watch;

    use super::*;
    use crate::mariadb::controllers::DirectoryEntry;

    fn listed(node: &str) -> DirectoryEntry {
        DirectoryEntry {
            name: "test".to_owned(),
            nodes: [node.to_owned()].into(),
            proxies: [].into(),
            routers: Some(["r1".to_owned()].into()),
            routes: watch::channel(None).1,
        }
    }

    fn answer(change: impl FnOnce(&mut Hello, &mut PeerName)) -> Option<RefusalCode> {
        let clusters = Directory::from([("lab".into(), listed("m1")), ("billing".into(), listed("m4"))]);
        let rules = AdmissionRules {
            me: "s1".into(),
            tier: "lab".into(),
            engines: Arc::default(),
            clusters: Arc::new(ArcSwap::from_pointee(clusters)),
            supervisors: ["s1".to_owned(), "s2".to_owned()].into(),
        };
        let mut hello = Hello {
            protocol: PROTOCOL,
            cluster: "lab".into(),
            peer: Peer::Agent { node: "m1".into() },
            build: None,
            host: None,
            nonce: None,
        };
        let mut name = PeerName {
            role: Role::Agent,
            name: "m1".into(),
        };
        change(&mut hello, &mut name);
        let certificate = Certificate {
            holder: name,
            clusters: vec!["lab".to_owned()],
            hosts: Vec::new(),
            serial: String::new(),
            renews: None,
            validity: Validity {
                not_before: 0,
                not_after: 1,
            },
        };
        rules.identify(&hello, &certificate).err().map(|(code, _)| code)
    }

    #[test]
    fn only_declared_peers_under_their_own_name_are_admitted() {
        assert_eq!(answer(|_, _| {}), None);
        assert_eq!(answer(|hello, _| hello.protocol += 1), Some(RefusalCode::Protocol));
        assert_eq!(
            answer(|hello, _| hello.cluster = "prod".into()),
            Some(RefusalCode::ForeignCluster)
        );
        let elsewhere = answer(|hello, name| {
            hello.cluster = "billing".into();
            hello.peer = Peer::Agent { node: "m4".into() };
            name.name = "m4".into();
        });
        assert_eq!(
            elsewhere,
            Some(RefusalCode::ForeignCluster),
            "its certificate is for lab"
        );
        assert_eq!(answer(|_, name| name.name = "m2".into()), Some(RefusalCode::WrongName));
        assert_eq!(answer(|_, name| name.role = Role::Router), Some(RefusalCode::WrongName));
        let unknown = answer(|hello, name| {
            hello.peer = Peer::Agent { node: "m9".into() };
            name.name = "m9".into();
        });
        assert_eq!(unknown, Some(RefusalCode::UnknownPeer));
        let router = |id: &str| {
            answer(|hello, name| {
                hello.peer = Peer::Router { router: id.into() };
                *name = PeerName {
                    role: Role::Router,
                    name: id.to_owned(),
                };
            })
        };
        assert_eq!((router("r1"), router("r9")), (None, Some(RefusalCode::UnknownPeer)));
        let myself = answer(|hello, name| {
            hello.peer = Peer::Supervisor {
                supervisor: "s1".into(),
            };
            *name = PeerName {
                role: Role::Supervisor,
                name: "s1".into(),
            };
        });
        assert_eq!(myself, Some(RefusalCode::UnknownPeer));
    }
}
