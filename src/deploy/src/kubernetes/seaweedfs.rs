//! A SeaweedFS cluster: masters, volume servers and filers with S3 gateways, each with `quorate storage serve` as its
//! first process.
//!
//! The filers share one metadata [`store`], so losing a filer loses no object.

pub(super) mod accounts;
mod command;
mod gateway;
mod kind;
mod network;
pub(super) mod secrets;
mod server;
mod store;
pub(super) mod tls;

use k8s_openapi::api::apps::v1::StatefulSetSpec;
use k8s_openapi::api::core::v1::EnvVar;
use serde_json::Value;

use self::kind::Kind;
use super::builders::{App, env};
use super::tier;
use crate::site::quorate_yaml::layout::pods::SECRETS;
use crate::site::quorate_yaml::layout::seaweedfs::{FILERS, MASTERS, masters};
use crate::site::quorate_yaml::{Disk, Seaweedfs, Values};

/// All Kubernetes objects of the cluster.
pub(super) fn objects(values: &Values, config: &Seaweedfs) -> Vec<Value> {
    let mut objects = store::objects(values, config);
    objects.extend(Kind::ALL.map(|kind| App::tier(&kind.set(config)).stateful_set(stateful_set(values, config, kind))));
    objects.extend(Kind::ALL.into_iter().flat_map(|kind| network::objects(config, kind)));
    objects
}

fn stateful_set(values: &Values, config: &Seaweedfs, kind: Kind) -> StatefulSetSpec {
    let (name, pod) = (kind.set(config), server::pod(values, config, kind));
    let set = |count, disk| tier::stateful_set(App::tier(&name), &name, count, disk, pod);
    let small = Disk {
        size: "1Gi".to_owned(),
        ..config.disk.clone()
    };
    match kind {
        Kind::Master => StatefulSetSpec {
            // Slows a rolling restart, so that writes resume after one election before the next begins.
            min_ready_seconds: Some(30),
            ..set(MASTERS, &small)
        },
        Kind::Volume => set(config.volumes, &config.disk),
        Kind::Filer => {
            let mut filers = set(FILERS, &small);
            // The first filer initializes the store; two at once would give it two ids.
            filers.pod_management_policy = Some("OrderedReady".to_owned());
            // Filers have no local state.
            filers.volume_claim_templates = Some(Vec::new());
            gateway::add(&mut filers.template, values, config);
            store::connect(filers.template.spec.get_or_insert_default(), values, config);
            filers
        }
    }
}

/// Variables with which `quorate storage` needs no options in a supervisor's pod. Several clusters have no default master.
pub(super) fn client_env(values: &Values) -> Vec<EnvVar> {
    let mut all = Vec::new();
    if let [only] = values.seaweedfs.as_slice() {
        all.push(env("QUORATE_SEAWEEDFS_MASTER", &masters(values, only).join(",")));
    }
    if !values.seaweedfs.is_empty() && values.seaweedfs.iter().all(|it| it.tls) {
        let files = tls::files(SECRETS, "$(POD_NAME)");
        all.extend([
            env("QUORATE_SEAWEEDFS_CACERT", &files.ca.to_string_lossy()),
            env("QUORATE_SEAWEEDFS_CERT", &files.cert.to_string_lossy()),
            env("QUORATE_SEAWEEDFS_KEY", &files.key.to_string_lossy()),
            env("QUORATE_SEAWEEDFS_TLS_NAME", &files.name.unwrap_or_default()),
        ]);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_gateway_resolves_every_filer_to_loopback() {
        let settings = "seaweedfs: {encrypt_content: true, settings: {filer: {s3.idleTimeout: '30'}}}";
        let values: Values = serde_saphyr::from_str(settings).unwrap();
        let objects = objects(&values, values.seaweedfs.first().unwrap());
        let is_filer = |it: &&Value| it["kind"] == "StatefulSet" && it["metadata"]["name"] == "seaweedfs-filer";
        let template = &objects.iter().find(is_filer).unwrap()["spec"]["template"];
        let hosts = template["metadata"]["annotations"][gateway::HOSTS].as_str().unwrap();
        for nth in 0..FILERS {
            let name = format!(" seaweedfs-filer-{nth}.seaweedfs-filer.quorate.svc.cluster.local");
            assert!(hosts.starts_with("127.0.0.1 ") && hosts.contains(&name), "{hosts}");
        }
        let [filer, gateway] = [0_usize, 1].map(|nth| template["spec"]["containers"][nth].to_string());
        assert!(!filer.contains("\"-s3") && !filer.contains("/etc/hosts"), "{filer}");
        for word in ["/etc/hosts", "-port=8334", "-idleTimeout=30", "-tlsVerifyClientCert"] {
            assert!(gateway.contains(&format!("\"{word}\"")), "{word}: {gateway}");
        }
    }
}
