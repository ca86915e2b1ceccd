//! Who may have a link.

use std::collections::BTreeSet;
use std::sync::Arc;

use arc_swap::ArcSwap;
use quorate_api::link::{Hello, PROTOCOL, Peer, RefusalCode, Welcome};
use quorate_api::tls::{Certificate, PeerName, Role};
use quorate_model::SupervisorId;

use crate::lanes::Directory;

/// What a peer is checked against.
#[derive(Debug, Clone)]
pub(crate) struct Rules {
    /// Who answers.
    pub(crate) me: SupervisorId,
    /// The clusters, with their nodes and routers.
    pub(crate) clusters: Arc<ArcSwap<Directory>>,
    /// Configured supervisors.
    pub(crate) supervisors: BTreeSet<String>,
}

impl Rules {
    /// The answer to a hello from a peer with this certificate.
    pub(super) fn answer(&self, hello: &Hello, certificate: &Certificate) -> Welcome {
        match self.check(hello, certificate) {
            Ok(()) => Welcome::Accepted {
                supervisor: self.me.clone(),
            },
            Err((code, why)) => Welcome::Refused { code, why },
        }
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
        if claimed != *name {
            let why = format!("the certificate is for {name}, not for {claimed}; use the certificate of {claimed}");
            return Err((RefusalCode::WrongName, why));
        }
        let known = if name.role == Role::Supervisor {
            // It speaks for all clusters, and may know of one that is not agreed on here yet.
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

    /// Whether an agent or router is declared in the cluster that it comes for.
    fn is_of_cluster(&self, hello: &Hello, certificate: &Certificate) -> Result<bool, (RefusalCode, String)> {
        let clusters = self.clusters.load();
        let (cluster, name) = (&hello.cluster, &certificate.holder);
        let Some(listed) = clusters.get(cluster) else {
            let known: Vec<&str> = clusters.keys().map(quorate_model::ClusterId::as_str).collect();
            let why = format!(
                "cluster `{cluster}` is not supervised here, `{}` is; correct the cluster id or the addresses of the supervisors",
                known.join("`, `")
            );
            return Err((RefusalCode::ForeignCluster, why));
        };
        if !certificate.is_for(cluster.as_str()) {
            let theirs = certificate.clusters.join("`, `");
            let why = format!("the certificate of {name} is for cluster `{theirs}`, not for `{cluster}`");
            return Err((RefusalCode::ForeignCluster, why));
        }
        Ok(match name.role {
            Role::Agent => listed.nodes.contains(&name.name),
            Role::Router => listed.routers.as_ref().is_none_or(|them| them.contains(&name.name)),
            Role::Supervisor | Role::Redis | Role::Seaweedfs => false,
        })
    }
}

fn claimed(peer: &Peer) -> PeerName {
    let (role, name) = match peer {
        Peer::Agent { node } => (Role::Agent, node.as_str()),
        Peer::Router { router } => (Role::Router, router.as_str()),
        Peer::Supervisor { supervisor } => (Role::Supervisor, supervisor.as_str()),
    };
    PeerName {
        role,
        name: name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::tls::Life;
    use tokio::sync::watch;

    use super::*;
    use crate::lanes::Listed;

    fn listed(node: &str) -> Listed {
        Listed {
            name: "test".to_owned(),
            nodes: [node.to_owned()].into(),
            doors: [].into(),
            routers: Some(["r1".to_owned()].into()),
            routes: watch::channel(None).1,
        }
    }

    fn answer(change: impl FnOnce(&mut Hello, &mut PeerName)) -> Option<RefusalCode> {
        let clusters = Directory::from([("lab".into(), listed("m1")), ("billing".into(), listed("m4"))]);
        let rules = Rules {
            me: "s1".into(),
            clusters: Arc::new(ArcSwap::from_pointee(clusters)),
            supervisors: ["s1".to_owned(), "s2".to_owned()].into(),
        };
        let mut hello = Hello {
            protocol: PROTOCOL,
            cluster: "lab".into(),
            peer: Peer::Agent { node: "m1".into() },
            build: None,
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
            life: Life { begins: 0, ends: 1 },
        };
        match rules.answer(&hello, &certificate) {
            Welcome::Accepted { .. } => None,
            Welcome::Refused { code, .. } => Some(code),
        }
    }

    #[test]
    fn only_declared_peers_under_their_own_name_are_let_in() {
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
