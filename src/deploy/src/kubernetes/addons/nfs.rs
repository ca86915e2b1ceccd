//! An NFS export as the backup repository's volume.

use k8s_openapi::api::core::v1::{
    NFSVolumeSource, ObjectReference, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec,
    PersistentVolumeSpec, VolumeResourceRequirements,
};
use serde_json::Value;

use crate::kubernetes::builders::{App, cluster_metadata, quantities, value, words};
use crate::site::quorate_yaml::platform::Nfs;

/// Kubernetes requires a capacity, but does not enforce it on NFS.
const CAPACITY: &[(&str, &str)] = &[("storage", "1Ti")];

/// The volume and its claim, reserved for each other.
pub(super) fn objects(settings: &Nfs, namespace: &str, claim: &str) -> [Value; 2] {
    let name = format!("{namespace}-{claim}");
    let volume = PersistentVolume {
        metadata: cluster_metadata(&name),
        spec: Some(PersistentVolumeSpec {
            nfs: Some(NFSVolumeSource {
                server: settings.server.clone(),
                path: settings.path.clone(),
                read_only: None,
            }),
            mount_options: Some(settings.mount_options.clone()).filter(|it| !it.is_empty()),
            access_modes: Some(words(&["ReadWriteMany"])),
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
        metadata: App::new(namespace, claim).metadata(),
        spec: Some(PersistentVolumeClaimSpec {
            volume_name: Some(name),
            // Without this, the claim would get the default class and never bind.
            storage_class_name: Some(String::new()),
            access_modes: Some(words(&["ReadWriteMany"])),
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
