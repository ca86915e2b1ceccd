//! The supervisors: a StatefulSet of three.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::api::scheduling::v1::PriorityClass;
use serde_json::Value;

use super::builders::{
    self, App, NONROOT, SETTINGS, annotate, cluster_role, config_map_volume, container, digest, env, field_env,
    host_env, mount, place, ports, read_only, resources, role, rule, secret_volume, service_account, value, words,
};
use super::files::Files;
use super::tier::{self, PRIORITY_CLASS};
use super::{monitoring, seaweedfs};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::{ADMIN_TOKEN, CA};
use crate::site::quorate_yaml::layout::pods::{CONFIG, DATA, SECRETS};
use crate::site::quorate_yaml::layout::supervisors::{
    API, API_SERVICE, COUNT, FILES, LINK, PEERS, RAFT, SET, apis, names,
};
use crate::site::{Site, roles};

const APP: App<'static> = App::tier(SET);
/// Name of their service account.
const ACCOUNT: &str = "quorate-supervisor";
/// The Secret that the operator may create for the files of `notify`, and where it is mounted.
const NOTIFY_SECRET: (&str, &str) = ("quorate-notify", "/etc/quorate-notify");
const PORTS: [(&str, u16); 3] = [("raft", RAFT), ("link", LINK), ("api", API)];

/// Adds their configurations to `files`, and returns their objects.
pub(super) fn render(site: &Site, values: &Values, files: &mut Files) -> anyhow::Result<Vec<Value>> {
    let mut settings = String::new();
    for supervisor in &site.supervisors {
        let config = roles::supervisor(site, supervisor)?;
        settings = files.config(format!("config/{}.yaml", supervisor.member.id), &config)?;
    }
    let pod = place(pod(values), &values.supervisor_pod);
    let mut set = tier::stateful_set(APP, PEERS, COUNT, &values.supervisor_disk, pod);
    annotate(&mut set.template, SETTINGS, &digest(&settings));
    let mut objects = rbac(&values.namespace);
    objects.extend([
        APP.headless_service(PEERS, &PORTS),
        value(&APP.service(API_SERVICE, &[("api", API)])),
        APP.disruption_budget(),
        tier::network_policy(APP, vec![tier::open(PORTS.map(|(name, _)| name))]),
        APP.stateful_set(set),
    ]);
    Ok(objects)
}

/// Their priority class, service account and minimal RBAC rules. `make test-kubernetes` removes each permission and
/// checks that something fails.
fn rbac(namespace: &str) -> Vec<Value> {
    let priority = PriorityClass {
        metadata: APP.metadata_named(PRIORITY_CLASS),
        value: 1_000_000,
        description: Some("Supervisors and databases, which applications depend on".to_owned()),
        ..PriorityClass::default()
    };
    let mut objects = vec![value(&priority), service_account(APP.metadata_named(ACCOUNT), true)];
    let here = vec![
        rule("", &["pods"], &["list", "patch"]),
        rule("", &["pods/status"], &["patch"]),
        rule("", &["events"], &["create"]),
    ];
    objects.extend(role(App::tier(ACCOUNT).metadata(), (namespace, ACCOUNT), here));
    // The name includes the namespace, or a second tier would overwrite the first one's binding.
    let metadata = App::tier(ACCOUNT).metadata_named(&format!("{ACCOUNT}-{namespace}"));
    let everywhere = vec![rule("authentication.k8s.io", &["tokenreviews"], &["create"])];
    objects.extend(cluster_role(metadata, (namespace, ACCOUNT), everywhere));
    objects
}

fn pod(values: &Values) -> PodSpec {
    // With these, `kubectl exec supervisor-0 -- quorate status` needs no options.
    let mut environment = vec![
        field_env("POD_NAME", "metadata.name"),
        host_env(),
        env("QUORATE_API", &apis(values).join(",")),
        env("QUORATE_CA", &format!("{SECRETS}/{CA}")),
        env("QUORATE_TOKEN_FILE", &format!("{SECRETS}/{ADMIN_TOKEN}")),
    ];
    environment.extend(seaweedfs::client_env(values));
    environment.extend(monitoring::tracing_env(values, "supervisor"));
    let config = format!("{CONFIG}/$(POD_NAME).yaml");
    let mut mounts = vec![
        mount("data", DATA),
        read_only("config", CONFIG),
        read_only("secrets", SECRETS),
    ];
    let secrets = tier::secrets_volume(values, FILES, names());
    let mut volumes = vec![config_map_volume("config", FILES), secrets];
    if values.notify.is_some() {
        let mut volume = secret_volume("notify", NOTIFY_SECRET.0, None, None);
        // A supervisor must start without it.
        volume.secret.iter_mut().for_each(|it| it.optional = Some(true));
        volumes.push(volume);
        mounts.push(read_only("notify", NOTIFY_SECRET.1));
    }
    let supervisor = Container {
        args: Some(words(&["supervise", "--config", &config, "--log-format", "json"])),
        env: Some(environment),
        ports: Some(ports(&PORTS)),
        volume_mounts: Some(mounts),
        ..container("supervisor", &values.image, resources("100m", "128Mi", "512Mi"))
    };
    let supervisor = tier::with_probes(supervisor, "api", "HTTPS", Some((5, 3)));
    PodSpec {
        service_account_name: Some(ACCOUNT.to_owned()),
        automount_service_account_token: None,
        termination_grace_period_seconds: Some(30),
        ..builders::pod(NONROOT, vec![supervisor], volumes)
    }
}
