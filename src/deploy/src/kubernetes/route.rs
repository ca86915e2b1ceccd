//! The inference route: a router on every node, behind the Service `triton`.
//!
//! The Service is [node-local](super::node_local). [`crate::install::membership`] sets a pod's label when it listens, and
//! clears it before it stops.

use std::net::{Ipv4Addr, SocketAddr};

use k8s_openapi::api::core::v1::{Container, PodSpec, Probe, VolumeProjection};
use quorate_api::rotation;
use quorate_router::{InferenceServer, InferenceSide};
use serde_json::{Value, json};

use super::builders::{
    self, App, NONROOT, container, empty_dir, field_env, host_env, http_probe, item, label, mount, ports,
    projected_volume, resources, role, rule, secret_source, service_account, sidecar_hooks, toleration, words,
};
use super::node_local::{self, SERVING};
use super::routers::container::{ADMIN_PORT, secret, token_volume};
use super::workloads::{self, CONFIG_FILE};
use crate::site::quorate_yaml::layout::files::CA;
pub(crate) use crate::site::quorate_yaml::layout::platform::ROUTE as NAME;
use crate::site::quorate_yaml::layout::platform::TRITON_PORTS;
use crate::site::quorate_yaml::layout::routers::{ADMIN, CONFIG_DIR, RUN, TOKEN_DIR};
use crate::site::quorate_yaml::platform::Platform;
use crate::site::quorate_yaml::{Values, implied, resolve};
use crate::site::{Site, roles};

/// The headless Service of the active pool's pods.
pub(crate) const PODS: &str = "inference-pods";
/// How long the calls of a stopping router may take.
const DRAIN_S: i64 = 60;
/// For the `preStop` hook.
const LEAVE_S: i64 = 45;

pub(super) fn objects(site: &Site, values: &Values, platform: &Platform) -> anyhow::Result<Vec<Value>> {
    let (app, group) = (
        App::new(&platform.namespace, NAME),
        implied::router_group(values, platform),
    );
    let mut template = app.template(pod(values, group));
    // A mesh's proxy would accept connections on behalf of a lost pod.
    label(&mut template, "sidecar.istio.io/inject", "false");
    let mut objects = vec![service_account(app.metadata(), false)];
    let rules = vec![rule("", &["pods"], &["list", "patch"])];
    objects.extend(role(app.metadata(), (&platform.namespace, NAME), rules));
    let config = config(site, values, platform, group)?;
    objects.push(workloads::config_map(app, &config, &mut template));
    objects.push(node_local::daemon_set(app, template, None));
    Ok(objects)
}

/// The routers link to the supervisors only for their reports.
fn config(site: &Site, values: &Values, platform: &Platform, group: &str) -> anyhow::Result<Value> {
    let [http, grpc, metrics] = TRITON_PORTS.map(|(_, port)| SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
    let servers = vec![InferenceServer {
        // The final dot saves the lookups of the search domains.
        host: format!("{PODS}.{}.svc.{}.", platform.namespace, values.cluster_domain),
        ..InferenceServer::default()
    }];
    let usual = roles::router(site, &resolve::router(values, group, false))?;
    Ok(json!({
        "cluster": usual.cluster, "supervisors": usual.supervisors, "tls": usual.tls, "enrolment": usual.enrolment,
        "state_file": usual.state_file, "listen": {"admin": usual.listen.admin}, "limits": {"drain_ms": DRAIN_S * 1000},
        "mariadb": false, "inference": InferenceSide { servers, http, grpc, metrics: Some(metrics), ..InferenceSide::default() },
    }))
}

fn pod(values: &Values, group: &str) -> PodSpec {
    let config = format!("{CONFIG_DIR}/{CONFIG_FILE}");
    let router = Container {
        args: Some(words(&["route", "--config", &config, "--log-format", "json"])),
        env: Some(vec![
            host_env(),
            field_env("QUORATE_POD", "metadata.name"),
            field_env("QUORATE_POD_NAMESPACE", "metadata.namespace"),
            field_env("QUORATE_SERVING", &format!("metadata.labels['{SERVING}']")),
        ]),
        ports: Some(ports(&[(ADMIN_PORT, ADMIN)])),
        lifecycle: Some(sidecar_hooks(Some("join-service"), "leave-service")),
        // A hung router must not use up the time that a stopping one gets.
        liveness_probe: Some(Probe {
            termination_grace_period_seconds: Some(1),
            ..http_probe("/healthz", ADMIN_PORT, 5, 3)
        }),
        volume_mounts: Some(vec![
            mount("config", CONFIG_DIR),
            mount("token", TOKEN_DIR),
            mount("state", RUN),
        ]),
        ..container("quorate", &values.image, resources("100m", "64Mi", "512Mi"))
    };
    let mut config = VolumeProjection::default();
    NAME.clone_into(&mut config.config_map.get_or_insert_default().name);
    let ca = secret_source(&secret(group, true), [item(CA, CA)]);
    // These routers have no password, but must report a rotation like all others, or it could not finish.
    let mut rotations = secret_source(&secret(group, true), [item(rotation::FILE, rotation::FILE)]);
    rotations.secret.get_or_insert_default().optional = Some(true);
    let volumes = vec![
        projected_volume("config", None, vec![config, ca, rotations]),
        token_volume("token"),
        empty_dir("state"),
    ];
    PodSpec {
        service_account_name: Some(NAME.to_owned()),
        automount_service_account_token: Some(true),
        enable_service_links: Some(false),
        priority_class_name: Some("system-node-critical".to_owned()),
        termination_grace_period_seconds: Some(LEAVE_S + DRAIN_S),
        tolerations: Some(vec![toleration(None, None)]),
        ..builders::pod(NONROOT, vec![router], volumes)
    }
}
