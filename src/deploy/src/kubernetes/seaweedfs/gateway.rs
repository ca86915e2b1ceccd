//! Runs the S3 gateway in its own container of the filer's pod, where every filer's name resolves to loopback.
//!
//! A gateway of SeaweedFS 4.18 discovers all filers and moves to another one after any error. It also counts each missing entry as a
//! failure of every filer, so once its current filer is lost, it can skip the healthy ones for minutes. No option turns discovery off,
//! and the filer itself needs the real addresses of its peers.

use serde_json::{Value, json};

use super::{FILER, FILERS, IDENTITIES, S3, masters};
use crate::kubernetes::objects::{SETTINGS, digest, pod_host};
use crate::kubernetes::platform::accounts;
use crate::site::quorate_yaml::{Seaweedfs, Values};

/// The annotation from which the container's `/etc/hosts` is projected.
const HOSTS: &str = "quorate.io/s3-hosts";
/// Its agent's health port. The filer's agent and the router have the two ports below.
const HEALTH: u16 = 9106;
const HEALTH_NAME: &str = "s3-health";

/// Moves the `-s3.` flags of the template's first container, the filer, into a new container.
pub(super) fn split_off(template: &mut Value, values: &Values, config: &Seaweedfs) {
    let set = FILER.set(config);
    let names = Vec::from_iter((0..FILERS).map(|nth| pod_host(values, &format!("{set}-{nth}"), &set)));
    template["metadata"]["annotations"][HOSTS] = format!("127.0.0.1 localhost {}\n", names.join(" ")).into();
    // A gateway reads its accounts only at start.
    let accounts = accounts::of(values, config);
    if !accounts.is_empty() {
        template["metadata"]["annotations"][SETTINGS] = digest(&json!(accounts).to_string()).into();
    }

    let pod = &mut template["spec"];
    let mut gateway = container(&pod["containers"][0]);
    let words = pod["containers"][0]["command"].take();
    let words = words.as_array().into_iter().flatten().filter_map(Value::as_str);
    let (flags, filer): (Vec<&str>, Vec<&str>) = words.partition(|word| word.starts_with("-s3."));
    let agent = filer.iter().copied().take_while(|word| *word != "--");
    let mut command = Vec::from_iter(agent.map(str::to_owned));
    command.push(format!("--master={}", masters(values, config).join(",")));
    if !accounts.is_empty() {
        // With Helm or Argo CD, the new pod can start before the Job has updated the Secret.
        command.push(format!("--restart-for=/etc/seaweedfs/{IDENTITIES}"));
    }
    command.extend(["--", "weed", "-logtostderr=true", "s3", "-ip.bind=$(POD_IP)"].map(str::to_owned));
    let own = pod_host(values, "$(POD_NAME)", &set);
    command.push(format!("-filer={own}:{}", FILER.port));
    command.extend(flags.iter().map(|flag| flag.replacen("-s3.", "-", 1)));
    gateway["command"] = command.into();
    pod["containers"][0]["command"] = filer.into();

    let file = json!({"path": "hosts", "fieldRef": {"fieldPath": format!("metadata.annotations['{HOSTS}']")}});
    push(
        &mut pod["volumes"],
        json!({"name": "s3-hosts", "downwardAPI": {"items": [file]}}),
    );
    push(&mut pod["volumes"], json!({"name": "s3-tmp", "emptyDir": {}}));
    push(&mut pod["containers"], gateway);
}

/// Has the filer's image, limits and secrets, and its own agent name, state directory and ports.
fn container(filer: &Value) -> Value {
    let mut gateway = filer.clone();
    gateway["name"] = "s3".into();
    gateway["ports"] = json!([{"name": "s3", "containerPort": S3}, {"name": HEALTH_NAME, "containerPort": HEALTH}]);
    // The filer's requests are sized for both.
    gateway["resources"]["requests"] = json!({"cpu": "50m", "memory": "64Mi"});
    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
        gateway[probe]["httpGet"]["port"] = HEALTH_NAME.into();
    }
    for variable in gateway["env"].as_array_mut().into_iter().flatten() {
        if variable["name"] == "QUORATE_AGENT_NODE" {
            variable["value"] = "$(POD_NAME)-s3".into();
        } else if variable["name"] == "QUORATE_AGENT_METRICS_LISTEN" {
            variable["value"] = format!("0.0.0.0:{HEALTH}").into();
        }
    }
    let mounts = &mut gateway["volumeMounts"];
    for mount in mounts.as_array_mut().into_iter().flatten() {
        if mount["name"] == "tmp" {
            mount["name"] = "s3-tmp".into();
        }
    }
    push(
        mounts,
        json!({"name": "s3-hosts", "mountPath": "/etc/hosts", "subPath": "hosts", "readOnly": true}),
    );
    gateway
}

fn push(list: &mut Value, item: Value) {
    if let Some(list) = list.as_array_mut() {
        list.push(item);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_gateway_resolves_every_filer_to_loopback() {
        let settings = "seaweedfs: {encrypt_content: true, settings: {filer: {s3.idleTimeout: '30'}}}";
        let values: Values = serde_saphyr::from_str(settings).unwrap();
        let objects = super::super::objects(&values, values.seaweedfs.first().unwrap());
        let is_filer = |it: &&Value| it["kind"] == "StatefulSet" && it["metadata"]["name"] == "seaweedfs-filer";
        let template = &objects.iter().find(is_filer).unwrap()["spec"]["template"];
        let hosts = template["metadata"]["annotations"][HOSTS].as_str().unwrap();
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
