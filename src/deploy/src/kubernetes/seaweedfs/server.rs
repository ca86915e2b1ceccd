//! The pod of a master, a volume server or a filer.

use k8s_openapi::api::core::v1::{Container, PodDNSConfig, PodDNSConfigOption, PodSpec, VolumeMount};

use super::command::{self, DATA};
use super::kind::Kind;
use super::{secrets, tls};
use crate::kubernetes::agents::Agent;
use crate::kubernetes::builders::{self, mount, place, ports, read_only, resources};
use crate::kubernetes::tier::{self, PROGRAM_DIR};
use crate::site::quorate_yaml::layout::pods::METRICS;
use crate::site::quorate_yaml::{Seaweedfs, Values};

/// The user that the servers run as; any but root will do.
pub(super) const USER: i64 = 1000;

pub(super) fn pod(values: &Values, config: &Seaweedfs, kind: Kind) -> PodSpec {
    let server = Container {
        command: Some(command::server(values, config, kind)),
        ports: Some(ports(&kind.ports())),
        volume_mounts: Some(mounts(kind, "tmp")),
        ..container(config, kind.subcommand())
    };
    let certificate = tls::certificate(config);
    let server = agent(config, kind, &certificate).add_to(server, values);
    let mut tls = tier::secrets_volume(values, &tls::secret(config), [certificate]);
    "tls".clone_into(&mut tls.name);
    let secrets = (kind == Kind::Filer).then(|| secrets::volume(config));
    let pod = PodSpec {
        termination_grace_period_seconds: Some(30),
        dns_config: Some(dns_config()),
        ..tier::server_pod(values, USER, server, secrets.into_iter().chain([tls]).collect())
    };
    place(pod, kind.placement(config))
}

pub(super) fn container(config: &Seaweedfs, name: &str) -> Container {
    let memory = format!("{}Mi", config.memory_mib);
    builders::container(name, &config.image, resources("50m", &memory, &memory))
}

/// The mounts of a container, which has the volume `tmp` to itself.
pub(super) fn mounts(kind: Kind, tmp: &str) -> Vec<VolumeMount> {
    let own = match kind {
        Kind::Filer => read_only("secrets", secrets::DIR),
        Kind::Master | Kind::Volume => mount("data", DATA),
    };
    vec![
        mount("program", PROGRAM_DIR),
        mount(tmp, "/tmp"),
        own,
        read_only("tls", tls::DIR),
    ]
}

pub(super) fn agent<'a>(config: &'a Seaweedfs, kind: Kind, certificate: &'a str) -> Agent<'a> {
    Agent {
        cluster: &config.name,
        node: "$(POD_NAME)",
        secrets: tls::DIR,
        certificate,
        state: if kind == Kind::Filer { "/tmp" } else { DATA },
        health: ("metrics", METRICS),
    }
}

/// The servers resolve each other's names for every new connection. After a node is lost, the DNS Service sends queries to its pod
/// there until Kubernetes notices. Each attempt picks a pod anew, and the default of two attempts of 5 s often misses with both.
fn dns_config() -> PodDNSConfig {
    let option = |name: &str, value: &str| PodDNSConfigOption {
        name: Some(name.to_owned()),
        value: Some(value.to_owned()),
    };
    PodDNSConfig {
        options: Some(vec![option("timeout", "1"), option("attempts", "10")]),
        ..PodDNSConfig::default()
    }
}
