//! Exports live objects in a form that another cluster accepts.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use anyhow::Context as _;
use quorate_backup::repository::Key;
use quorate_output::Problem;
use serde_json::{Value, json};

use super::installation::Installation;
use crate::install::kubectl::Kubectl;
use crate::install::stage::Stage;
use crate::kubernetes;
use crate::kubernetes::inspect::{find, items, kind, name};
use crate::site::quorate_yaml::{FILE, LOCK_FILE, load};

/// Exported from the namespaces in addition to the generated objects, so that the applications' objects are included.
const RESOURCES: &str = "serviceaccounts,roles,rolebindings,configmaps,secrets,persistentvolumeclaims,services,ingresses,\
    networkpolicies,poddisruptionbudgets,resourcequotas,limitranges,statefulsets,deployments,daemonsets,cronjobs,horizontalpodautoscalers";

/// Fields that the cluster assigns, by the JSON pointer of their parent.
const ASSIGNED: [(&str, &[&str]); 4] = [
    ("", &["status"]),
    (
        "/metadata",
        &[
            "uid",
            "resourceVersion",
            "generation",
            "creationTimestamp",
            "managedFields",
        ],
    ),
    (
        "/metadata/annotations",
        &[
            "kubectl.kubernetes.io/last-applied-configuration",
            "deployment.kubernetes.io/revision",
            "pv.kubernetes.io/bind-completed",
        ],
    ),
    ("/spec/claimRef", &["uid", "resourceVersion"]),
];

pub(super) async fn collect(installation: &Installation) -> anyhow::Result<Vec<Value>> {
    let kubectl = &installation.kubectl;
    let mut objects = Vec::new();
    for namespace in installation.stage(Stage::Namespaces) {
        objects.extend(Kubectl::new(name(&namespace)).list(RESOURCES, "").await?);
    }
    if !objects
        .iter()
        .any(|it| kind(it) == "Secret" && name(it) == "quorate-supervisors")
    {
        let problem = format!("no tier is installed in the namespace {}", kubectl.namespace());
        return Err(Problem::new(problem, "check `kubectl config current-context`").into());
    }
    let volumes = objects.iter().filter_map(|claim| claim["spec"]["volumeName"].as_str());
    let volumes =
        volumes.map(|name| json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}}));
    let mut others = Vec::new();
    for object in installation
        .objects
        .iter()
        .chain(&installation.addons)
        .cloned()
        .chain(volumes)
    {
        if find(&objects, &object).is_none() && find(&others, &object).is_none() {
            others.push(object);
        }
    }
    objects.extend(kubectl.live(&others).await?);
    objects.sort_by_key(Stage::of);
    Ok(objects.into_iter().filter_map(portable).collect())
}

/// `None` for Jobs, and for objects that a controller creates.
fn portable(mut object: Value) -> Option<Value> {
    if kind(&object) == "Job"
        || !items(&object["metadata"]["ownerReferences"]).is_empty()
        || name(&object) == "kube-root-ca.crt"
        || object["type"] == "kubernetes.io/service-account-token"
    {
        return None;
    }
    let address = (object["spec"]["clusterIP"] != "None").then_some(("/spec", &["clusterIP", "clusterIPs"][..]));
    for (parent, fields) in ASSIGNED.into_iter().chain(address) {
        if let Some(Value::Object(parent)) = object.pointer_mut(parent) {
            parent.retain(|key, _| !fields.contains(&key.as_str()));
        }
    }
    Some(object)
}

/// Creates `output`, complete or not at all, with the objects, and the `quorate.yaml` and lock file of `dir`.
pub(super) fn write(output: &Path, objects: Vec<Value>, dir: &Path, key: &Key) -> anyhow::Result<()> {
    let (secrets, plain): (Vec<Value>, Vec<Value>) = objects.into_iter().partition(|it| kind(it) == "Secret");
    // With their namespaces, the Secrets can be restored before any workload.
    let namespaces = plain.iter().filter(|it| kind(it) == "Namespace").cloned();
    let mut encrypted = key.encrypt(Vec::new())?;
    encrypted.write_all(kubernetes::yaml(&Vec::from_iter(namespaces.chain(secrets)))?.as_bytes())?;
    let files = [
        ("secrets.yaml.age", encrypted.finish()?),
        ("objects.yaml", kubernetes::yaml(&plain)?.into_bytes()),
        (FILE, fs::read(dir.join(FILE))?),
        (LOCK_FILE, load::input(dir, &[])?.1.text()?.into_bytes()),
    ];
    let write = || -> std::io::Result<()> {
        let parent = std::path::absolute(output)?.with_file_name("");
        fs::create_dir_all(&parent)?;
        let staging = tempfile::tempdir_in(&parent)?;
        for (file, content) in &files {
            quorate_fs::replace(&staging.path().join(file), content, quorate_fs::Options::PRIVATE)?;
        }
        fs::rename(staging.path(), output)?;
        fs::File::open(parent)?.sync_all()
    };
    write().with_context(|| format!("writing `{}`", output.display()))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use quorate_backup::repository::generate_key;

    use super::*;

    #[test]
    fn fields_of_the_old_cluster_are_removed() {
        let spec = |spec: Value| portable(json!({"spec": spec})).unwrap()["spec"].take();
        assert_eq!(spec(json!({"clusterIP": "10.96.0.7"})), json!({}));
        assert_eq!(spec(json!({"clusterIP": "None"})), json!({"clusterIP": "None"}));
        assert_eq!(
            spec(json!({"claimRef": {"name": "a", "uid": "1"}})),
            json!({"claimRef": {"name": "a"}})
        );
        assert_eq!(
            portable(json!({"metadata": {"uid": "1"}, "status": {}})),
            Some(json!({"metadata": {}}))
        );
        assert_eq!(portable(json!({"metadata": {"ownerReferences": [{}]}})), None);
    }

    #[test]
    fn the_export_has_the_lock_also_of_a_folder_without_a_lock_file() {
        let home = tempfile::tempdir().unwrap();
        let [key, site] = ["key", "site"].map(|it| home.path().join(it));
        fs::write(&key, generate_key()).unwrap();
        fs::create_dir(&site).unwrap();
        fs::write(site.join(FILE), "redis: {disk: {size: 7Gi}}").unwrap();
        kubernetes::write(&site, &[]).unwrap();
        fs::write(site.join(FILE), "redis: {}").unwrap();
        let export = |name: &str| {
            let output = home.path().join(name);
            write(&output, Vec::new(), &site, &Key::read(&key).unwrap()).unwrap();
            assert_eq!(load::values(&output).unwrap().redis.first().unwrap().disk.size, "7Gi");
            fs::read(output.join(LOCK_FILE)).unwrap()
        };
        assert_eq!(export("locked"), fs::read(site.join(LOCK_FILE)).unwrap());
        fs::remove_file(site.join(LOCK_FILE)).unwrap();
        export("earlier");
        assert!(!site.join(LOCK_FILE).exists());
    }

    #[test]
    fn secrets_are_only_in_the_encrypted_file() {
        let dir = tempfile::tempdir().unwrap();
        let [key, output, settings] = ["key", "new/export", "quorate.yaml"].map(|it| dir.path().join(it));
        fs::write(&key, generate_key()).unwrap();
        fs::write(settings, "{}").unwrap();
        let objects = vec![
            json!({"kind": "Namespace"}),
            json!({"kind": "Secret", "data": {"password": "c2VjcmV0"}}),
        ];
        write(&output, objects.clone(), dir.path(), &Key::read(&key).unwrap()).unwrap();
        assert!(
            fs::read_to_string(output.join(LOCK_FILE))
                .unwrap()
                .contains("- mariadb\n")
        );
        for entry in fs::read_dir(&output).unwrap() {
            assert!(!String::from_utf8_lossy(&fs::read(entry.unwrap().path()).unwrap()).contains("c2VjcmV0"));
        }
        let decrypted = Command::new("age")
            .args(["--decrypt", "--identity"])
            .arg(key)
            .arg(output.join("secrets.yaml.age"))
            .output()
            .unwrap();
        assert_eq!(
            crate::config::kubectl_yaml::parse(&String::from_utf8_lossy(&decrypted.stdout)).unwrap(),
            objects
        );
    }
}
