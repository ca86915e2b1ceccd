//! Manifests and lab options for any combination of engines, and for several clusters of each.

mod backup;
mod platform;
mod tuning;

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{run, text};

const CACHE_AND_STORE: &str = "redis:
- {name: cache, policy: cache, maxmemory_policy: allkeys-lru, memory_mib: 2Gi}
- {name: sessions, port: 6381, durability: replicated, repair: manual}
";

struct Folder(TempDir);

impl Folder {
    fn new(values: &str) -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        folder.write(values).unwrap();
        folder
    }

    fn write(&self, values: &str) -> Result<(), String> {
        fs::write(self.0.path().join("quorate.yaml"), values).unwrap();
        match run(&["manifests", text(self.0.path())]) {
            (0, ..) => Ok(()),
            (2, _, error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    fn text(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
    }

    fn yaml(&self, file: &str) -> Value {
        serde_saphyr::from_str(&self.text(file)).unwrap()
    }

    /// The objects that kustomize would build. Secrets are not encoded.
    fn objects(&self) -> Vec<Value> {
        let (kustomization, mut all) = (self.yaml("kustomization.yaml"), Vec::new());
        for file in list(&kustomization["resources"]) {
            all.extend(serde_saphyr::from_multiple::<Value>(&self.text(file.as_str().unwrap())).unwrap());
        }
        for (kind, key) in [("ConfigMap", "configMapGenerator"), ("Secret", "secretGenerator")] {
            for generator in list(&kustomization[key]) {
                let mut data = json!({});
                for file in list(&generator["files"]).filter_map(Value::as_str) {
                    let (key, path) = file
                        .split_once('=')
                        .unwrap_or_else(|| (file.rsplit('/').next().unwrap(), file));
                    assert!(data[key].is_null(), "{key} is twice in {generator}");
                    data[key] = self.text(path).into();
                }
                all.push(json!({"kind": kind, "metadata": {"name": generator["name"], "namespace": generator["namespace"]}, "data": data}));
            }
        }
        all
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

fn find<'a>(objects: &'a [Value], kind: &str, wanted: &str) -> &'a Value {
    let found = objects.iter().find(|it| it["kind"] == kind && name(it) == wanted);
    found.unwrap_or_else(|| panic!("no {kind} {wanted}"))
}

/// Every file that a container's arguments, variables and configuration name below a mounted Secret or ConfigMap exists.
fn assert_files_exist(objects: &[Value], pod: &Value, container: &Value, pod_name: &str) {
    let (mut mounted, mut words) = (Vec::new(), container.to_string().replace("$(POD_NAME)", pod_name));
    for mount in list(&container["volumeMounts"]).filter(|it| it["name"] != "data") {
        let volume = list(&pod["volumes"]).find(|it| it["name"] == mount["name"]).unwrap();
        let data = match (
            volume["secret"]["secretName"].as_str(),
            volume["configMap"]["name"].as_str(),
        ) {
            (Some(secret), _) => &find(objects, "Secret", secret)["data"],
            (_, Some(config)) => &find(objects, "ConfigMap", config)["data"],
            _ => continue,
        };
        words.push_str(&data.to_string());
        mounted.push((format!("{}/", mount["mountPath"].as_str().unwrap()), data));
    }
    for (dir, data) in mounted {
        let words = words.split(['"', '\'', '\\', ';', ',', ' ', '=']);
        for file in words.filter_map(|word| word.strip_prefix(&dir)) {
            assert!(data.get(file).is_some(), "{pod_name} lacks {dir}{file}");
        }
    }
}

#[test]
fn every_combination_refers_only_to_objects_files_and_ports_that_exist() {
    for values in [
        "{clusters: {}, redis: {}, routers: 0}".to_owned(),
        "{clusters: {}, seaweedfs: {store_secret: filers, tls: false}}".to_owned(),
        format!("clusters: {{}}\n{CACHE_AND_STORE}"),
        format!(
            "tier: main\nclusters: {{a: {{}}, b: {{}}}}\n{CACHE_AND_STORE}seaweedfs:\n- cached_buckets: [m]\n\
             - {{name: raw-data, port: 8335, database: b, cached_buckets: [m], encrypt_content: true}}"
        ),
    ] {
        let folder = Folder::new(&values);
        let (objects, mut seen) = (folder.objects(), BTreeSet::new());
        for object in &objects {
            assert!(seen.insert((object["kind"].as_str(), name(object))), "twice: {object}");
            let pod = &object["spec"]["template"]["spec"];
            for container in list(&pod["containers"]).chain(list(&pod["initContainers"])) {
                assert_files_exist(&objects, pod, container, &format!("{}-0", name(object)));
            }
            if let Some(account) = pod["serviceAccountName"].as_str() {
                find(&objects, "ServiceAccount", account);
            }
            for port in list(&object["spec"]["ports"]) {
                let mut selector = object["spec"]["selector"].clone();
                // The supervisors set this label.
                let serving = selector.as_object_mut().unwrap().remove("quorate.io/serving");
                let owner = objects.iter().find(|it| {
                    it["spec"]["selector"]["matchLabels"] == selector
                        && (it["kind"] == "DaemonSet") == serving.is_some()
                        && it["spec"]["template"].is_object()
                });
                let containers = list(&owner.unwrap()["spec"]["template"]["spec"]["containers"]);
                let mut ports = containers.flat_map(|it| list(&it["ports"]));
                assert!(ports.any(|it| it["name"] == port["targetPort"]), "{object}");
            }
            if let Some(config) = object["data"]["router.yaml"].as_str() {
                serde_saphyr::from_str::<quorate_router::Config>(config)
                    .unwrap()
                    .check()
                    .unwrap();
            }
        }
        let config = folder.text("config/supervisor-0.yaml");
        serde_saphyr::from_str::<quorate_supervisor::Config>(&config)
            .unwrap()
            .check()
            .unwrap();
    }
}

#[test]
fn a_cache_and_a_store_keep_their_own_settings_and_passwords() {
    let folder = Folder::new(&format!("clusters: {{}}\n{CACHE_AND_STORE}"));
    assert!(folder.text("config/cache.conf").contains("allkeys-lru"));
    assert!(folder.text("config/sessions.conf").contains("noeviction"));
    assert_eq!(
        folder.yaml("config/supervisor-0.yaml")["redis"]["sessions"]["repair"],
        "manual"
    );
    let router = folder.yaml("sidecar-main/router.yaml");
    assert_eq!(router["mariadb"], false);
    assert_eq!(router["redis"][1]["listen"], "127.0.0.1:6381");
    assert_eq!(router["redis"][1]["durability"], "replicated");

    let app = folder.0.path().join("app");
    fs::write(&app, "{kind: Job, spec: {template: {spec: {containers: [{name: a}]}}}}").unwrap();
    let (code, out, err) = run(&["inject", "--manifests", text(folder.0.path()), "-f", text(&app)]);
    assert_eq!(code, 0, "{err}");
    let given = &serde_saphyr::from_multiple::<Value>(&out).unwrap()[0]["stringData"];
    assert_eq!(
        given["router.redis-sessions"],
        folder.text("secrets/sessions/redis-router")
    );
    assert_eq!(given["router.redis-cache"], folder.text("secrets/cache/redis-router"));
    assert_ne!(given["router.redis-sessions"], given["router.redis-cache"]);

    assert!(folder.write(CACHE_AND_STORE).unwrap_err().contains("tier: main"));
    folder.write(&format!("tier: main\n{CACHE_AND_STORE}")).unwrap();
    assert_eq!(folder.yaml("sidecar-main/router.yaml"), router);
}

#[test]
fn further_clusters_leave_the_existing_ones_unchanged() {
    let folder = Folder::new("{redis: {}, seaweedfs: {}}");
    let before = folder.objects();
    folder
        .write("{redis: [{name: a, port: 6381}, {}], seaweedfs: [{name: b, port: 8335}, {}]}")
        .unwrap();
    let after = folder.objects();
    // These are the names of 419b4bb8.
    for (kind, names) in [
        ("StatefulSet", "mariadb redis seaweedfs-master seaweedfs-volume"),
        ("Service", "redis redis-nodes s3 seaweedfs-filer"),
        ("Secret", "quorate-redis quorate-seaweedfs quorate-seaweedfs-tls"),
    ] {
        for name in names.split(' ') {
            assert!(find(&before, kind, name) == find(&after, kind, name), "{kind} {name}");
        }
    }
    assert!(
        folder
            .text("secrets/b/filer.toml")
            .contains("database = \"seaweedfs_b\"")
    );
}

#[test]
fn a_new_mariadb_cluster_does_not_take_over_the_filer_store() {
    let folder = Folder::new("seaweedfs: {}");
    let clusters = "clusters: {billing: {}, mariadb: {}}\n";
    let error = folder.write(&format!("{clusters}seaweedfs: {{}}")).unwrap_err();
    assert!(error.contains("seaweedfs.database to `mariadb`"), "{error}");
    folder
        .write(&format!("{clusters}seaweedfs: {{database: mariadb}}"))
        .unwrap();
    assert!(!folder.text("seaweedfs.yaml").contains("sidecar-billing"));
}

#[test]
fn only_new_clusters_get_the_default_policy_implicitly() {
    // As in a folder of an earlier release, the supervisors' configuration then lacks the key.
    let folder = Folder::new("seaweedfs: {default_policy: false}");
    for _ in 0..2 {
        folder.write("seaweedfs: [{}, {name: new, port: 8335}]").unwrap();
        let stores = &folder.yaml("config/supervisor-2.yaml")["seaweedfs"];
        assert_eq!(stores["seaweedfs"].get("default_policy"), None);
        assert_eq!(stores["new"]["default_policy"], true);
    }
}

#[test]
fn manifests_that_cannot_work_are_refused() {
    let folder = Folder(tempfile::tempdir().unwrap());
    for (values, expected) in [
        ("clusters: {}", "no other engine"),
        ("{clusters: {}, seaweedfs: {}}", "store_secret"),
        ("seaweedfs: {database: other}", "seaweedfs.database"),
        ("seaweedfs: {port: 8334}", "filers"),
        (
            "seaweedfs: [{store_secret: s}, {name: b, port: 9000, store_secret: s}]",
            "its own store",
        ),
        ("redis: [{}, {}]", "redis[1].name"),
        ("redis: [{}, {name: b, port: 6380}]", "redis[1].port"),
        ("redis: [{}, {name: b, port: 6381, nodes: 7}]", "redis[1].nodes"),
        ("redis: [{}, {nodes: many}]", "redis[1].nodes"),
        ("redis: {name: mariadb-rw}", "clash"),
        ("redis: {name: ../up}", "a-z"),
        ("redis: {name: pki}", "reserved"),
    ] {
        let error = folder.write(values).unwrap_err();
        assert!(error.contains(expected), "{values}: {error}");
    }
    assert_eq!(fs::read_dir(folder.0.path()).unwrap().count(), 1);
}

#[test]
fn labs_that_cannot_work_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (lab, store) = (dir.path().join("lab"), dir.path().join("filer.toml"));
    fs::write(&store, "[leveldb2]\nenabled = true").unwrap();
    for (flags, expected) in [
        ("--mariadb 0", "no engine"),
        ("--mariadb 0 --seaweedfs 3", "--filer-store"),
        ("--seaweedfs 3 --filer-store FILE", "cannot share"),
        ("--redis 6 --redis-cluster store --seaweedfs 3", "named `store`"),
        ("--redis 6 --redis-cluster a:lru", "NAME:cache"),
    ] {
        let mut arguments = vec!["lab", "up", "--dir", text(&lab)];
        arguments.extend(flags.split(' ').map(|it| if it == "FILE" { text(&store) } else { it }));
        let (code, _, error) = run(&arguments);
        assert!(code == 2 && error.contains(expected), "{flags}: {error}");
    }
    assert!(!lab.exists());
}

#[test]
fn an_old_seaweedfs_image_gets_a_warning_with_the_reason() {
    for (tag, is_old) in [
        (":3.55", true),
        (":3.55_large_disk", true),
        (":4.18", false),
        ("", false),
    ] {
        let folder = Folder::new(&format!("seaweedfs: {{image: 'registry:5000/seaweedfs{tag}'}}"));
        let (_, _, warnings) = run(&["manifests", text(folder.0.path())]);
        assert_eq!(
            warnings.contains("will not start. The pods pass -telemetry"),
            is_old,
            "{warnings}"
        );
    }
}
