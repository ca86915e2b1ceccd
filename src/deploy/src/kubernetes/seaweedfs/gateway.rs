//! Runs the S3 gateway in its own container of the filer's pod, where every filer's name resolves to loopback.
//!
//! A gateway of SeaweedFS 4.18 discovers all filers and moves to another one after any error. It also counts each missing entry as a
//! failure of every filer, so once its current filer is lost, it can skip the healthy ones for minutes. No option turns discovery off,
//! and the filer itself needs the real addresses of its peers.

use k8s_openapi::api::core::v1::{Container, DownwardAPIVolumeFile, PodTemplateSpec, VolumeMount};

use super::kind::Kind;
use super::{accounts, command, server, tls};
use crate::kubernetes::agents::Agent;
use crate::kubernetes::builders::{
    SETTINGS, annotate, append, digest, empty_dir, field, ports, quantities, read_only, resize, value, volume,
};
use crate::site::quorate_yaml::layout::pods::pod_host;
use crate::site::quorate_yaml::layout::seaweedfs::{FILERS, S3};
use crate::site::quorate_yaml::{Seaweedfs, Values};

/// The annotation from which the container's `/etc/hosts` is projected.
pub(super) const HOSTS: &str = "quorate.io/s3-hosts";
/// Its agent's health port. The filer's agent and the router have the two ports below.
const HEALTH: (&str, u16) = ("s3-health", 9106);

/// Adds the gateway to the filers' pods.
pub(super) fn add(template: &mut PodTemplateSpec, values: &Values, config: &Seaweedfs) {
    let set = Kind::Filer.set(config);
    let names = Vec::from_iter((0..FILERS).map(|nth| pod_host(values, &format!("{set}-{nth}"), &set)));
    annotate(template, HOSTS, &format!("127.0.0.1 localhost {}\n", names.join(" ")));
    // A gateway reads its accounts only at start.
    let accounts = accounts::of(values, config);
    let declared = String::from_iter(
        accounts::declared(values, config)
            .iter()
            .map(|it| value(it).to_string()),
    );
    if !accounts.is_empty() || !declared.is_empty() {
        annotate(template, SETTINGS, &digest(&(value(&accounts).to_string() + &declared)));
    }
    let mut hosts = volume("s3-hosts");
    hosts.downward_api.get_or_insert_default().items = Some(vec![DownwardAPIVolumeFile {
        path: "hosts".to_owned(),
        field_ref: Some(field(&format!("metadata.annotations['{HOSTS}']"))),
        ..DownwardAPIVolumeFile::default()
    }]);
    let pod = template.spec.get_or_insert_default();
    append(&mut pod.volumes, [hosts, empty_dir("s3-tmp")]);
    pod.containers.push(container(values, config));
}

fn container(values: &Values, config: &Seaweedfs) -> Container {
    let mut mounts = server::mounts(Kind::Filer, "s3-tmp");
    mounts.push(VolumeMount {
        sub_path: Some("hosts".to_owned()),
        ..read_only("s3-hosts", "/etc/hosts")
    });
    let mut gateway = Container {
        command: Some(command::gateway(values, config)),
        ports: Some(ports(&[("s3", S3)])),
        volume_mounts: Some(mounts),
        ..server::container(config, "s3")
    };
    // It has the filer's limits. The filer's requests are sized for both.
    resize(&mut gateway, &Kind::Filer.placement(config).resources);
    gateway.resources.get_or_insert_default().requests = Some(quantities(&[("cpu", "50m"), ("memory", "64Mi")]));
    let certificate = tls::certificate(config);
    let agent = Agent {
        node: "$(POD_NAME)-s3",
        health: HEALTH,
        ..server::agent(config, Kind::Filer, &certificate)
    };
    agent.add_to(gateway, values)
}
