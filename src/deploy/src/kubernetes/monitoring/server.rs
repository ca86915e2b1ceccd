//! A monitoring server: one container, a ConfigMap, a data directory and a Service.

use std::hash::Hasher as _;

use fnv::FnvHasher;
use k8s_openapi::api::apps::v1::DeploymentSpec;
use k8s_openapi::api::core::v1::{Container, EnvVar, PodSpec, PodTemplateSpec, Volume};
use serde_json::Value;

use crate::kubernetes::builders::{
    App, SETTINGS, annotate, anti_affinity, append, config_map_volume, container, empty_dir, gpu_toleration,
    http_probe, item, mount, place, pod, ports, resources, value,
};
use crate::site::quorate_yaml::layout::pods::CONFIG;
use crate::site::quorate_yaml::placement::Placement;

/// The directory of the volume `data`.
pub(super) const DATA_DIR: &str = "/data";
const NOBODY: i64 = 65_534;

/// A path below [`CONFIG`] with a unique file name, and the file's content.
pub(super) type File<'a> = (&'a str, &'a str);

#[derive(Default)]
pub(super) struct Server<'a> {
    pub(super) app: App<'a>,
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
    /// A volume with its path.
    pub(super) secret: Option<(Volume, &'a str)>,
}

impl Server<'_> {
    /// All objects of a server whose data may be lost.
    pub(super) fn deployment(&self, replicas: u16) -> Vec<Value> {
        let mut template = self.template();
        append(&mut template.spec.get_or_insert_default().volumes, [empty_dir("data")]);
        let deployment = self.app.deployment(DeploymentSpec {
            replicas: Some(replicas.into()),
            template,
            ..DeploymentSpec::default()
        });
        vec![self.config_map(), self.service(), deployment]
    }

    pub(super) fn config_map(&self) -> Value {
        let files = self.files.iter().map(|&(path, text)| (key(path), text));
        self.app.config_map(&Vec::from_iter(files))
    }

    pub(super) fn service(&self) -> Value {
        let mut service = self.app.service(self.app.name, self.ports);
        // Replicas of Prometheus hold slightly different samples.
        service.spec.get_or_insert_default().session_affinity = Some("ClientIP".to_owned());
        value(&service)
    }

    /// The pod, without the volume `data`.
    pub(super) fn template(&self) -> PodTemplateSpec {
        let mut config = config_map_volume("config", self.app.name);
        let items = self.files.iter().map(|(path, _)| item(key(path), path));
        config.config_map.get_or_insert_default().items = Some(items.collect());
        let mut volumes = vec![config];
        volumes.extend(self.secret.iter().map(|(volume, _)| volume.clone()));
        let pod = PodSpec {
            affinity: Some(anti_affinity(self.app, false)),
            enable_service_links: Some(false),
            tolerations: Some(vec![gpu_toleration()]),
            ..pod(NOBODY, vec![self.container()], volumes)
        };
        let mut template = self.app.template(place(pod, &self.placement));
        let mut digest = FnvHasher::default();
        self.files.iter().for_each(|(_, text)| digest.write(text.as_bytes()));
        annotate(&mut template, SETTINGS, &format!("fnv-{:016x}", digest.finish()));
        template
    }

    fn container(&self) -> Container {
        let [request, limit] = [1, 4].map(|factor| format!("{}Mi", factor * self.memory_mib));
        let mut mounts = vec![mount("config", CONFIG), mount("data", DATA_DIR)];
        mounts.extend(self.secret.iter().map(|(volume, path)| mount(&volume.name, path)));
        Container {
            args: (!self.args.is_empty()).then(|| self.args.clone()),
            env: (!self.env.is_empty()).then(|| self.env.clone()),
            ports: Some(ports(self.ports)),
            // Prometheus replays its write-ahead log first.
            startup_probe: Some(http_probe(self.ready_path, "http", 5, 180)),
            readiness_probe: Some(http_probe(self.ready_path, "http", 10, 3)),
            liveness_probe: Some(http_probe(self.ready_path, "http", 20, 6)),
            volume_mounts: Some(mounts),
            ..container(self.app.name, self.image, resources("50m", &request, &limit))
        }
    }
}

/// A file's key in the ConfigMap.
fn key(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
