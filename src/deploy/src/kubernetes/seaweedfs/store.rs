//! The filers' metadata store in one of the tier's MariaDB clusters. A store that the operator provides needs none of this.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::Value;

use super::kind::Kind;
use super::secrets::{self, DATABASE, schema};
use super::server::USER;
use crate::kubernetes::builders::{App, append, pod, read_only, service_account, value};
use crate::kubernetes::mariadb;
use crate::kubernetes::routers::sidecar;
use crate::kubernetes::tier::{self, files_name};
use crate::site::quorate_yaml::layout::routers::TUNNEL;
use crate::site::quorate_yaml::layout::seaweedfs::PASSWORD;
use crate::site::quorate_yaml::{Seaweedfs, Sidecar, Values};

/// Connects the filers' pod to MariaDB.
pub(super) fn connect(pod: &mut PodSpec, values: &Values, config: &Seaweedfs) {
    let Some(cluster) = values.filer_database(config) else {
        return;
    };
    // Without the database a filer exits, and Kubernetes restarts it with growing backoff.
    let query = format!("-u {0} -e 'SELECT 1' {0}", schema(config));
    let wait = client(
        values,
        cluster,
        "database",
        (&files_name(&config.name), PASSWORD),
        &query,
    );
    append(&mut pod.init_containers, [wait]);
    add_router(pod, values, config, cluster);
}

/// The filers' service account, and the Job that creates their database.
pub(super) fn objects(values: &Values, config: &Seaweedfs) -> Vec<Value> {
    let Some(cluster) = values.filer_database(config) else {
        return Vec::new();
    };
    let script = format!("-u admin < {}/{DATABASE}", secrets::DIR);
    let create = client(values, cluster, "create", (&files_name(cluster), "admin"), &script);
    let mut pod = pod(USER, vec![create], vec![secrets::volume(config)]);
    if values.sidecar == Sidecar::Native {
        add_router(&mut pod, values, config, cluster);
        // A Job's router lives for seconds, and needs no host name.
        for router in pod.init_containers.iter_mut().flatten() {
            router.env = None;
        }
    }
    let job = tier::job(&format!("{}-database", config.name), pod, Kind::Filer.placement(config));
    vec![service_account(App::tier(&config.name).metadata(), false), value(&job)]
}

fn add_router(pod: &mut PodSpec, values: &Values, config: &Seaweedfs, cluster: &str) {
    pod.service_account_name = Some(config.name.clone());
    sidecar::add(pod, values, cluster);
}

/// A container that runs the `mariadb` client through a router, and retries until it succeeds.
fn client(values: &Values, cluster: &str, name: &str, password: (&str, &str), arguments: &str) -> Container {
    let server = match values.sidecar {
        Sidecar::Native => format!("-h 127.0.0.1 -P {TUNNEL}"),
        Sidecar::Classic => format!("-h {cluster}-rw"),
    };
    let client = mariadb::client_command(values);
    let script = format!("until {client} {server} {arguments}; do sleep 1; done");
    let database = values.clusters.get(cluster).cloned().unwrap_or_default();
    Container {
        volume_mounts: Some(vec![read_only("secrets", secrets::DIR)]),
        ..mariadb::client(name, &database, &script, password)
    }
}
