//! The routers behind Services, for applications without a sidecar.
//!
//! Node-local routers get their label `quorate.io/serving` from the leading supervisor. They must not set it themselves,
//! because the right to patch a pod of this namespace would reach the database pods too.

use k8s_openapi::api::apps::v1::DeploymentSpec;
use k8s_openapi::api::core::v1::{Container, ContainerPort, PodSpec, Service};
use serde_json::Value;

use super::container::{ADMIN_PORT, config, container, secret, volumes};
use crate::kubernetes::builders::{
    App, NONROOT, anti_affinity, gpu_toleration, place, pod, ports, service_account, sidecar_hooks, tolerate,
    toleration, value,
};
use crate::kubernetes::files::Files;
use crate::kubernetes::node_local;
use crate::kubernetes::tier::{self, PRIORITY_CLASS};
use crate::site::Site;
use crate::site::quorate_yaml::layout::routers::{ACCOUNT, ADMIN, RO, RW};
use crate::site::quorate_yaml::{Redis, Seaweedfs, Values};

/// How long a new node-local router is ready before its predecessor stops. The supervisors label it meanwhile.
const LABEL_DELAY_S: i32 = 8;

/// The service account that the routers of all groups share.
pub(crate) fn account() -> Value {
    service_account(App::tier(ACCOUNT).metadata(), false)
}

/// Adds the configuration of a group's routers to `files`, and returns their objects.
pub(crate) fn render(site: &Site, values: &Values, group: &str, files: &mut Files) -> anyhow::Result<Vec<Value>> {
    let name = format!("{group}-router");
    files.config(format!("config/{name}.yaml"), &config(site, group, false)?)?;
    let app = App::tier(&name);
    let front = |service: Service| {
        value(&if values.is_node_local() {
            node_local::service(service)
        } else {
            service
        })
    };
    let (mut own, mut objects) = (Vec::new(), Vec::new());
    if values.clusters.contains_key(group) {
        own.extend([("rw", RW), ("ro", RO)]);
        let service = |kind| front(app.service_with_targets(&format!("{group}-{kind}"), &[("mysql", RW, kind)]));
        objects.extend(["rw", "ro"].map(service));
    }
    own.push((ADMIN_PORT, ADMIN));
    let (engine_ports, services) = engine_services(values, app);
    let pre_stop = if values.is_node_local() {
        "await-successor"
    } else {
        "await-service"
    };
    let router = Container {
        ports: Some([ports(&own), engine_ports].concat()),
        readiness_probe: Some(tier::probe("/readyz", ADMIN_PORT, "HTTP", (2, 2))),
        lifecycle: Some(sidecar_hooks(None, pre_stop)),
        ..container(values, false)
    };
    let pod = PodSpec {
        service_account_name: Some(ACCOUNT.to_owned()),
        priority_class_name: Some(PRIORITY_CLASS.to_owned()),
        ..pod(NONROOT, vec![router], volumes(values, &secret(group, false), false))
    };
    objects.extend(workload(values, app, place(pod, &values.router_pod)));
    // All routers serve Redis and S3; the Services lead to the first group.
    if values.router_groups().next() == Some(group) {
        objects.extend(services.into_iter().map(front));
    }
    Ok(objects)
}

fn workload(values: &Values, app: App<'_>, mut pod: PodSpec) -> Vec<Value> {
    if values.is_node_local() {
        let template = app.template(tolerate(pod, [toleration(None, None)]));
        return vec![node_local::daemon_set(app, template, Some(LABEL_DELAY_S))];
    }
    pod.affinity = Some(anti_affinity(app, false));
    let deployment = app.deployment(DeploymentSpec {
        replicas: Some(values.routers.try_into().unwrap_or(i32::MAX)),
        template: app.template(tolerate(pod, [gpu_toleration()])),
        ..DeploymentSpec::default()
    });
    vec![app.disruption_budget(), deployment]
}

/// The routers' ports for Redis and S3, and a Service for each cluster. Services have the standard ports.
fn engine_services(values: &Values, app: App<'_>) -> (Vec<ContainerPort>, Vec<Service>) {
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
        services.push(app.service_with_targets(&redis.name, &ports));
    }
    for store in values.seaweedfs.iter() {
        let name = store.service();
        let target = expose("s3", store.port, Seaweedfs::PORT);
        services.push(app.service_with_targets(name, &[("s3", Seaweedfs::PORT, &target)]));
    }
    (exposed, services)
}
