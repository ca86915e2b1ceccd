//! A monitoring server: one container, a ConfigMap, a data directory and a Service.

use std::collections::BTreeMap;
use std::hash::Hasher as _;

use fnv::FnvHasher;
use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::core::v1::{
    Affinity, ConfigMap, ConfigMapVolumeSource, Container, EmptyDirVolumeSource, EnvVar, EnvVarSource, KeyToPath,
    ObjectFieldSelector, PodAffinityTerm, PodAntiAffinity, PodSpec, PodTemplateSpec, ResourceRequirements, Toleration,
    Volume, VolumeMount, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::kubernetes::typed::{
    container_security, http_probe, labels, metadata, mount, pod_security, port, selector, service, value,
};
use crate::site::quorate_yaml::placement::Placement;

pub(super) const CONFIG_DIR: &str = "/etc/quorate/config";
pub(super) const DATA_DIR: &str = "/data";
/// The name of the volume at [`DATA_DIR`].
pub(super) const DATA: &str = "data";
const NOBODY: i64 = 65_534;

/// A path below [`CONFIG_DIR`] with a unique file name, and the file's content.
pub(super) type File<'a> = (&'a str, &'a str);

#[derive(Default)]
pub(super) struct Server<'a> {
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
    pub(super) image: &'a str,
    pub(super) placement: Placement,
    pub(super) args: Vec<String>,
    pub(super) env: Vec<EnvVar>,
    /// The port `http` serves `ready_path`.
    pub(super) ports: &'a [(&'a str, u16)],
    pub(super) ready_path: &'a str,
    /// The request; the limit is four times as much.
    pub(super) memory_mib: u32,
    pub(super) files: &'a [File<'a>],
    pub(super) secret: Option<(Volume, VolumeMount)>,
}

impl Server<'_> {
    /// All objects of a server whose data may be lost.
    pub(super) fn deployment(&self, replicas: u16) -> Vec<Value> {
        let mut template = self.template();
        template
            .spec
            .get_or_insert_default()
            .volumes
            .get_or_insert_default()
            .push(Volume {
                name: DATA.to_owned(),
                empty_dir: Some(EmptyDirVolumeSource::default()),
                ..Volume::default()
            });
        let deployment = Deployment {
            metadata: metadata(self.namespace, self.name),
            spec: Some(DeploymentSpec {
                replicas: Some(replicas.into()),
                selector: selector(self.name),
                template,
                ..DeploymentSpec::default()
            }),
            status: None,
        };
        vec![self.config_map(), self.service(), value(&deployment)]
    }

    pub(super) fn config_map(&self) -> Value {
        value(&ConfigMap {
            metadata: metadata(self.namespace, self.name),
            data: Some(
                self.files
                    .iter()
                    .map(|&(path, text)| (item(path).key, text.to_owned()))
                    .collect(),
            ),
            ..ConfigMap::default()
        })
    }

    pub(super) fn service(&self) -> Value {
        let mut service = service(self.namespace, self.name, self.name, self.ports);
        // Replicas of Prometheus hold slightly different samples.
        service.spec.get_or_insert_default().session_affinity = Some("ClientIP".to_owned());
        value(&service)
    }

    /// The pod, without the volume [`DATA`].
    pub(super) fn template(&self) -> PodTemplateSpec {
        let mut volumes = vec![Volume {
            name: "config".to_owned(),
            config_map: Some(ConfigMapVolumeSource {
                name: self.name.to_owned(),
                items: Some(self.files.iter().map(|(path, _)| item(path)).collect()),
                ..ConfigMapVolumeSource::default()
            }),
            ..Volume::default()
        }];
        volumes.extend(self.secret.iter().map(|(volume, _)| volume.clone()));
        let mut pod = PodSpec {
            affinity: Some(spread(self.name)),
            automount_service_account_token: Some(false),
            containers: vec![self.container()],
            enable_service_links: Some(false),
            security_context: Some(pod_security(NOBODY)),
            // A small site has only one worker without a GPU.
            tolerations: Some(vec![Toleration {
                key: Some("nvidia.com/gpu".to_owned()),
                operator: Some("Exists".to_owned()),
                effect: Some("NoSchedule".to_owned()),
                ..Toleration::default()
            }]),
            volumes: Some(volumes),
            ..PodSpec::default()
        };
        self.placement.apply(&mut pod, self.name);
        // The servers read their files at start, so a change must replace the pods.
        let mut digest = FnvHasher::default();
        self.files.iter().for_each(|(_, text)| digest.write(text.as_bytes()));
        PodTemplateSpec {
            metadata: Some(ObjectMeta {
                labels: Some(labels(self.name)),
                annotations: Some(
                    [(
                        "quorate.io/settings".to_owned(),
                        format!("fnv-{:016x}", digest.finish()),
                    )]
                    .into(),
                ),
                ..ObjectMeta::default()
            }),
            spec: Some(pod),
        }
    }

    fn container(&self) -> Container {
        let memory = |mib: u32| ("memory".to_owned(), Quantity(format!("{mib}Mi")));
        let mut mounts = vec![mount("config", CONFIG_DIR), mount(DATA, DATA_DIR)];
        mounts.extend(self.secret.iter().map(|(_, mount)| mount.clone()));
        Container {
            name: self.name.to_owned(),
            image: Some(self.image.to_owned()),
            args: (!self.args.is_empty()).then(|| self.args.clone()),
            env: (!self.env.is_empty()).then(|| self.env.clone()),
            ports: Some(self.ports.iter().map(|&(name, number)| port(name, number)).collect()),
            // Prometheus replays its write-ahead log first.
            startup_probe: Some(http_probe(self.ready_path, "http", 5, 180)),
            readiness_probe: Some(http_probe(self.ready_path, "http", 10, 3)),
            liveness_probe: Some(http_probe(self.ready_path, "http", 20, 6)),
            resources: Some(ResourceRequirements {
                requests: Some(BTreeMap::from([
                    ("cpu".to_owned(), Quantity("50m".to_owned())),
                    memory(self.memory_mib),
                ])),
                limits: Some(BTreeMap::from([memory(4 * self.memory_mib)])),
                ..ResourceRequirements::default()
            }),
            security_context: Some(container_security()),
            volume_mounts: Some(mounts),
            ..Container::default()
        }
    }
}

/// Projects the key with this path's file name to the path.
pub(super) fn item(path: &str) -> KeyToPath {
    KeyToPath {
        key: path.rsplit('/').next().unwrap_or(path).to_owned(),
        path: path.to_owned(),
        mode: None,
    }
}

pub(super) fn pod_ip() -> EnvVar {
    EnvVar {
        name: "POD_IP".to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                field_path: "status.podIP".to_owned(),
                api_version: None,
            }),
            ..EnvVarSource::default()
        }),
    }
}

/// Prefers one pod per node.
fn spread(name: &str) -> Affinity {
    let term = WeightedPodAffinityTerm {
        weight: 100,
        pod_affinity_term: PodAffinityTerm {
            label_selector: Some(selector(name)),
            topology_key: "kubernetes.io/hostname".to_owned(),
            ..PodAffinityTerm::default()
        },
    };
    Affinity {
        pod_anti_affinity: Some(PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![term]),
            ..PodAntiAffinity::default()
        }),
        ..Affinity::default()
    }
}
