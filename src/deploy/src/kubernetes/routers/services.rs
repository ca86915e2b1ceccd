//! The routers behind Services, for applications without a sidecar.

use k8s_openapi::api::apps::v1::DeploymentSpec;
use k8s_openapi::api::core::v1::{Container, ContainerPort, PodSpec};
use serde_json::Value;

use super::container::{ADMIN_PORT, config, container, secret, volumes};
use crate::kubernetes::builders::{
    App, NONROOT, anti_affinity, gpu_toleration, place, pod, ports, service_account, sidecar_hooks, tolerate, value,
};
use crate::kubernetes::files::Files;
use crate::kubernetes::tier::{self, PRIORITY_CLASS};
use crate::site::Site;
use crate::site::quorate_yaml::layout::routers::{ACCOUNT, ADMIN, RO, RW};
use crate::site::quorate_yaml::{Redis, Seaweedfs, Values};

/// The service account that the routers of all groups share.
pub(crate) fn account() -> Value {
    service_account(App::tier(ACCOUNT).metadata(), false)
}

/// Adds the configuration of a group's routers to `files`, and returns their objects.
pub(crate) fn render(site: &Site, values: &Values, group: &str, files: &mut Files) -> anyhow::Result<Vec<Value>> {
    let name = format!("{group}-router");
    files.config(format!("config/{name}.yaml"), &config(site, group, false)?)?;
    let app = App::tier(&name);
    let (mut own, mut objects) = (Vec::new(), Vec::new());
    if values.clusters.contains_key(group) {
        own.extend([("rw", RW), ("ro", RO)]);
        let service = |kind| value(&app.service_with_targets(&format!("{group}-{kind}"), &[("mysql", RW, kind)]));
        objects.extend(["rw", "ro"].map(service));
    }
    own.push((ADMIN_PORT, ADMIN));
    let (engine_ports, services) = engine_services(values, app);
    let router = Container {
        ports: Some([ports(&own), engine_ports].concat()),
        readiness_probe: Some(tier::probe("/readyz", ADMIN_PORT, "HTTP", (2, 2))),
        lifecycle: Some(sidecar_hooks(None, "await-service")),
        ..container(values, false)
    };
    let pod = PodSpec {
        service_account_name: Some(ACCOUNT.to_owned()),
        affinity: Some(anti_affinity(app, false)),
        priority_class_name: Some(PRIORITY_CLASS.to_owned()),
        ..pod(NONROOT, vec![router], volumes(values, &secret(group, false), false))
    };
    objects.push(app.disruption_budget());
    objects.push(app.deployment(DeploymentSpec {
        replicas: Some(values.routers.try_into().unwrap_or(i32::MAX)),
        template: app.template(tolerate(place(pod, &values.router_pod), [gpu_toleration()])),
        ..DeploymentSpec::default()
    }));
    // All routers serve Redis and S3; the Services lead to the first group.
    if values.router_groups().next() == Some(group) {
        objects.extend(services);
    }
    Ok(objects)
}

/// The routers' ports for Redis and S3, and a Service for each cluster. Services have the standard ports.
fn engine_services(values: &Values, app: App<'_>) -> (Vec<ContainerPort>, Vec<Value>) {
    let (mut exposed, mut services) = (Vec::new(), Vec::new());
    // A port's name has at most 15 characters, too few for the cluster's.
    let mut expose = |kind: &str, port: u16, standard: u16| {
        let name = if port == standard {
            kind.to_owned()
        } else {
            format!("{kind}-{port}")
        };
        exposed.extend(ports(&[(&name, port)]));
        name
    };
    for redis in values.redis.iter() {
        let store = expose("redis", redis.port, Redis::PORT);
        let cache = expose("cache", redis.cache_port(), Redis::PORT + 1);
        let ports = [("redis", Redis::PORT, &*store), ("cache", Redis::PORT + 1, &*cache)];
        services.push(value(&app.service_with_targets(&redis.name, &ports)));
    }
    for store in values.seaweedfs.iter() {
        let name = if store.has_default_name() { "s3" } else { &store.name };
        let target = expose("s3", store.port, Seaweedfs::PORT);
        services.push(value(
            &app.service_with_targets(name, &[("s3", Seaweedfs::PORT, &target)]),
        ));
    }
    (exposed, services)
}
