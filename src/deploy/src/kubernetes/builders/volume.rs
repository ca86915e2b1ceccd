//! Volumes and claims.

use k8s_openapi::api::core::v1::{
    ConfigMapVolumeSource, EmptyDirVolumeSource, KeyToPath, PersistentVolumeClaim, PersistentVolumeClaimSpec,
    ProjectedVolumeSource, SecretProjection, SecretVolumeSource, Volume, VolumeProjection, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::convert::{quantities, words};

/// The mode of files that only the pod's user and group may read.
pub(crate) const PRIVATE: Option<i32> = Some(0o440);

/// A volume without a source.
pub(crate) fn volume(name: &str) -> Volume {
    Volume {
        name: name.to_owned(),
        ..Volume::default()
    }
}

pub(crate) fn empty_dir(name: &str) -> Volume {
    scratch_dir(name, None, None)
}

/// An `emptyDir` on the node's disk, or on the medium `Memory`.
pub(crate) fn scratch_dir(name: &str, medium: Option<&str>, size_limit: Option<&str>) -> Volume {
    Volume {
        empty_dir: Some(EmptyDirVolumeSource {
            medium: medium.map(str::to_owned),
            size_limit: size_limit.map(|size| Quantity(size.to_owned())),
        }),
        ..volume(name)
    }
}

pub(crate) fn config_map_volume(name: &str, config_map: &str) -> Volume {
    Volume {
        config_map: Some(ConfigMapVolumeSource {
            name: config_map.to_owned(),
            ..ConfigMapVolumeSource::default()
        }),
        ..volume(name)
    }
}

/// A volume with all keys of a Secret, or only `items`.
pub(crate) fn secret_volume(name: &str, secret: &str, mode: Option<i32>, items: Option<Vec<KeyToPath>>) -> Volume {
    Volume {
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret.to_owned()),
            default_mode: mode,
            items,
            optional: None,
        }),
        ..volume(name)
    }
}

pub(crate) fn projected_volume(name: &str, mode: Option<i32>, sources: Vec<VolumeProjection>) -> Volume {
    Volume {
        projected: Some(ProjectedVolumeSource {
            sources: Some(sources),
            default_mode: mode,
        }),
        ..volume(name)
    }
}

/// Projects these keys of a Secret, or without any, all of them.
pub(crate) fn secret_source(secret: &str, items: impl IntoIterator<Item = KeyToPath>) -> VolumeProjection {
    VolumeProjection {
        secret: Some(SecretProjection {
            name: secret.to_owned(),
            items: Some(Vec::from_iter(items)).filter(|it| !it.is_empty()),
            optional: None,
        }),
        ..VolumeProjection::default()
    }
}

pub(crate) fn item(key: &str, path: &str) -> KeyToPath {
    KeyToPath {
        key: key.to_owned(),
        path: path.to_owned(),
        mode: None,
    }
}

/// A volume with an existing claim.
pub(crate) fn claim_volume(name: &str, claim: &str) -> Volume {
    let mut volume = volume(name);
    claim.clone_into(&mut volume.persistent_volume_claim.get_or_insert_default().claim_name);
    volume
}

/// The claim of a disk for one node.
pub(crate) fn claim(size: &str, storage_class: Option<&str>) -> PersistentVolumeClaimSpec {
    PersistentVolumeClaimSpec {
        access_modes: Some(words(&["ReadWriteOnce"])),
        storage_class_name: storage_class.map(str::to_owned),
        resources: Some(VolumeResourceRequirements {
            requests: Some(quantities(&[("storage", size)])),
            limits: None,
        }),
        ..PersistentVolumeClaimSpec::default()
    }
}

/// A StatefulSet's template for the volume `data`.
pub(crate) fn data_claim(size: &str, storage_class: Option<&str>) -> PersistentVolumeClaim {
    let mut template = PersistentVolumeClaim::default();
    (template.metadata.name, template.spec) = (Some("data".to_owned()), Some(claim(size, storage_class)));
    template
}
