//! The input of the preflight checks.

use serde_json::Value;

use crate::kubernetes::addons::DEVICE_PLUGIN;
use crate::kubernetes::inspect::{kind, name};

/// The resources that [`ClusterState::present`] must list, in all namespaces.
pub(crate) const RESOURCES: &str = "namespaces,nodes,pods,daemonsets,jobs,priorityclasses,storageclasses,persistentvolumes,\
    persistentvolumeclaims,runtimeclasses,ingresses,ingressclasses,apiservices";

/// A Kubernetes cluster, and what is to be installed in it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClusterState<'a> {
    /// The API server's `gitVersion`.
    pub version: &'a str,
    /// The DNS domain that the manifests assume.
    pub cluster_domain: &'a str,
    /// The cluster's [`RESOURCES`], and CoreDNS's ConfigMap if there is one.
    pub present: &'a [Value],
    /// The objects to install. The workloads of a stage are in the order of their updates.
    pub wanted: &'a [Value],
    /// The installed workloads whose pod template changes, so that their pods are replaced.
    pub restarted: &'a [Value],
    /// Whether only a NetworkPolicy protects some SeaweedFS cluster's volume servers.
    pub has_open_volume_servers: bool,
}

impl<'a> ClusterState<'a> {
    pub(super) fn all(self, of_kind: &'static str) -> impl Iterator<Item = &'a Value> {
        self.present.iter().filter(move |it| kind(it) == of_kind)
    }

    pub(super) fn get(self, of_kind: &'static str, named: &str) -> Option<&'a Value> {
        self.all(of_kind).find(|it| name(it) == named)
    }

    pub(super) fn wants(self, of_kind: &str, named: &str) -> bool {
        self.wanted.iter().any(|it| kind(it) == of_kind && name(it) == named)
    }

    /// Whether the nodes advertise their GPUs only after the install has begun.
    pub(super) fn adds_device_plugin(self) -> bool {
        self.wants("DaemonSet", DEVICE_PLUGIN) && self.get("DaemonSet", DEVICE_PLUGIN).is_none()
    }
}

/// The objects' names, for a message.
pub(super) fn names(objects: &[&Value]) -> String {
    Vec::from_iter(objects.iter().map(|it| name(it))).join(", ")
}
