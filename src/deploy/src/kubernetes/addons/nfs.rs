//! An NFS export as the backup repository's volume.

use k8s_openapi::api::core::v1::{
    NFSVolumeSource, ObjectReference, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec,
    PersistentVolumeSpec, VolumeResourceRequirements,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::objects::{cluster_metadata, list, quantities};
use super::{is_dns_name, require};
use crate::kubernetes::typed::{metadata, value};
use crate::site::quorate_yaml::invalid::Invalid;

/// Kubernetes requires a capacity, but does not enforce it on NFS.
const CAPACITY: &[(&str, &str)] = &[("storage", "1Ti")];

/// An existing NFS export that uid 999 can write to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Nfs {
    /// The server's IPv4 address, or a name that the nodes resolve.
    pub server: String,
    /// The exported directory.
    pub path: String,
    /// Mount options, such as `nfsvers=4.1`.
    #[serde(default)]
    pub mount_options: Vec<String>,
}

impl Nfs {
    pub(super) fn check(&self) -> Result<(), Invalid> {
        let valid = is_dns_name(&self.server.to_ascii_lowercase());
        require(
            valid,
            format!("nfs.server is {:?}", self.server),
            "write a host name or IPv4 address, without the path",
        )?;
        require(
            self.path.starts_with('/'),
            format!("nfs.path is {:?}", self.path),
            "write an absolute path",
        )
    }

    /// The volume and its claim, reserved for each other.
    pub(super) fn objects(&self, namespace: &str, claim: &str) -> [Value; 2] {
        let name = format!("{namespace}-{claim}");
        let volume = PersistentVolume {
            metadata: cluster_metadata(&name),
            spec: Some(PersistentVolumeSpec {
                nfs: Some(NFSVolumeSource {
                    server: self.server.clone(),
                    path: self.path.clone(),
                    read_only: None,
                }),
                mount_options: Some(self.mount_options.clone()).filter(|it| !it.is_empty()),
                access_modes: Some(list(&["ReadWriteMany"])),
                capacity: Some(quantities(CAPACITY)),
                persistent_volume_reclaim_policy: Some("Retain".to_owned()),
                claim_ref: Some(ObjectReference {
                    namespace: Some(namespace.to_owned()),
                    name: Some(claim.to_owned()),
                    ..ObjectReference::default()
                }),
                ..PersistentVolumeSpec::default()
            }),
            status: None,
        };
        let claim = PersistentVolumeClaim {
            metadata: metadata(namespace, claim),
            spec: Some(PersistentVolumeClaimSpec {
                volume_name: Some(name),
                // Without this, the claim would get the default class and never bind.
                storage_class_name: Some(String::new()),
                access_modes: Some(list(&["ReadWriteMany"])),
                resources: Some(VolumeResourceRequirements {
                    requests: Some(quantities(CAPACITY)),
                    limits: None,
                }),
                ..PersistentVolumeClaimSpec::default()
            }),
            status: None,
        };
        [value(&volume), value(&claim)]
    }
}
