//! Placement, resources and server settings, and what `inject` adds and reports.

use std::fs;

use serde_json::{Value, json};

use super::{Folder, find, list, name};
use crate::{run, text};

#[test]
fn every_pod_follows_its_components_placement() {
    let pod = |role: &str| json!({"node_selector": {"role": role}, "tolerations": [{"key": role}], "resources": {"requests": {"cpu": 2}}});
    let values = json!({
        "secrets": "cluster", "sidecar": "classic", "sidecar_resources": {"limits": {"memory": "1Gi"}},
        "supervisor_pod": pod("supervisor"), "router_pod": pod("router"),
        "clusters": {"mariadb": {"pod": pod("mariadb")}}, "redis": {"pod": pod("redis")},
        "seaweedfs": {"pod": pod("seaweedfs"), "master_pod": pod("master")},
        "backup": {"claim": "nfs", "pod": pod("backup")},
    });
    let folder = Folder::new(&values.to_string());
    let mut objects = folder.objects();
    let (_, restore, _) = run(&["manifests", text(folder.0.path()), "--restore"]);
    objects.extend(serde_saphyr::from_multiple::<Value>(&restore).unwrap());
    objects.retain(|it| it["spec"]["template"].is_object());
    assert_eq!(objects.len(), 12);
    for object in &objects {
        let role = match name(object).split_once('-') {
            Some(("quorate", _)) => "supervisor",
            Some((_, role @ ("router" | "master" | "mariadb")) | (role, _)) => role,
            None => name(object),
        };
        let pod = &object["spec"]["template"]["spec"];
        assert_eq!(pod["nodeSelector"], json!({"role": role}), "{object}");
        assert_eq!(pod["tolerations"][0], json!({"key": role}), "{object}");
        assert!(list(&pod["tolerations"]).any(|it| it["key"] == "nvidia.com/gpu"));
        let resized = list(&pod["containers"]).filter(|it| it["resources"]["requests"]["cpu"] == "2");
        assert_eq!(resized.count(), usize::from(object["kind"] != "Job"), "{object}");
    }
    let filer = &find(&objects, "StatefulSet", "seaweedfs-filer")["spec"]["template"]["spec"];
    let sidecar = json!({"requests": {"cpu": "20m", "memory": "32Mi"}, "limits": {"memory": "1Gi"}});
    assert_eq!(filer["containers"][0]["resources"], sidecar);
}

#[test]
fn server_settings_keep_their_text_and_restart_the_pods() {
    let folder = Folder::new(
        r##"
clusters: {mariadb: {settings: {innodb-log-file-size: 1G, slow_query_log: ON, init_connect: 'DO "#\n"'}}}
redis: {settings: {timeout: 300, save: "", lazyfree-lazy-expire: True}}
seaweedfs: {settings: {volume: {max: 40, dataCenter: $(x)}}}
"##,
    );
    let objects = folder.objects();
    let options = &find(&objects, "ConfigMap", "quorate-mariadb")["data"]["mariadb.cnf"];
    assert!(
        options.as_str().unwrap().contains(r##"init_connect = "DO \"#\\n\"""##),
        "{options}"
    );
    let server = &folder.yaml("config/mariadb-0.yaml")["server"];
    assert_eq!(server["include"], "/etc/quorate/config/mariadb.cnf");
    assert!(server["sizes"]["redo_log_mib"].is_null());
    assert!(
        folder
            .text("config/redis.conf")
            .ends_with("lazyfree-lazy-expire yes\nsave \"\"\ntimeout 300\n")
    );
    let template = |objects: &[Value], set: &str| find(objects, "StatefulSet", set)["spec"]["template"].clone();
    let volume = template(&objects, "seaweedfs-volume").to_string();
    assert!(volume.contains("-dataCenter=$$(x)") && volume.contains("-max=40") && !volume.contains("-max=0"));
    folder
        .write(&folder.text("quorate.yaml").replace("1G", "2G").replace("300", "1"))
        .unwrap();
    for set in ["mariadb", "redis"] {
        assert_ne!(template(&objects, set), template(&folder.objects(), set));
    }
}

#[test]
fn settings_that_break_a_guarantee_are_refused() {
    let folder = Folder::new("secrets: cluster");
    for (values, expected) in [
        (
            "clusters: {mariadb: {settings: {loose-Sync-Binlog: 0}}}",
            "cannot be set",
        ),
        (
            "clusters: {mariadb: {settings: {innodb_buffer_pool_size: 9G}}}",
            "memory_mib",
        ),
        ("redis: {settings: {appendonly: no}}", "redis.settings.appendonly"),
        ("redis: {settings: {timeout: \"1\\nport 1\"}}", "one line"),
        (
            "redis: {pod: {resources: {limits: {memory: 512Mi}}}}",
            "sized for 1024 MiB",
        ),
        ("seaweedfs: {settings: {volumes: {max: 1}}}", "master, volume or filer"),
        ("seaweedfs: {settings: {volume: {rack: a}}}", "cannot be set"),
        (
            "router_pod: {tolerations: [{key: a, effect: Never}]}",
            "router_pod.tolerations",
        ),
    ] {
        let error = folder.write(values).unwrap_err();
        assert!(error.contains(expected), "{values}: {error}");
    }
}

#[test]
fn settings_of_a_release_change_neither_tls_nor_pod_annotations() {
    let folder = Folder::new("{secrets: cluster, seaweedfs: {}}");
    let router: quorate_router::Config = serde_json::from_value(folder.yaml("config/mariadb-router.yaml")).unwrap();
    assert!(!router.self_signed_tls);
    assert_eq!(folder.text("seaweedfs.yaml").matches("--skip-ssl").count(), 2);
    assert!(!folder.text("sidecar-mariadb/patch.yaml").contains("annotations"));
}

#[test]
fn a_new_folder_offers_tls_and_bypasses_istio() {
    let folder = Folder(tempfile::tempdir().unwrap());
    // The second run reads the settings that the first one wrote.
    for _ in 0..2 {
        assert_eq!(run(&["manifests", text(folder.0.path())]).0, 0);
        assert_eq!(folder.yaml("config/mariadb-router.yaml")["self_signed_tls"], true);
        assert!(
            folder
                .text("sidecar-mariadb/patch.yaml")
                .contains("excludeOutboundPorts")
        );
    }
}

#[test]
fn disabled_platform_components_leave_no_generated_files() {
    let tier = "secrets: cluster\nseaweedfs: {}\n";
    let platform = "platform: {pools: {old: {image: 'triton:22.12-py3'}}, addons: {metrics_server: {}}}";
    let folder = Folder::new(&[tier, platform].concat());
    let dir = folder.0.path();
    let (_, _, remarks) = run(&["manifests", text(dir)]);
    assert!(
        remarks.contains("23.05 or later") && remarks.contains("quorate platform install"),
        "{remarks}"
    );
    fs::write(dir.join("addons/own.yaml"), "{}").unwrap();
    let present = || ["addons/own.yaml", "addons/objects.yaml", "platform/triton.yaml"].map(|it| dir.join(it).exists());
    assert_eq!(present(), [true; 3]);
    folder.write(tier).unwrap();
    assert_eq!(present(), [true, false, false]);
}

/// The injected pod template, and the warnings.
fn inject(folder: &Folder, namespace: Option<&str>, template: &Value) -> (Value, String) {
    let object = json!({"kind": "Deployment", "metadata": {"name": "web", "namespace": namespace}, "spec": {"template": template}});
    let file = folder.0.path().join("web.json");
    fs::write(&file, object.to_string()).unwrap();
    let (code, output, error) = run(&["inject", "--manifests", text(folder.0.path()), "-f", text(&file)]);
    assert_eq!(code, 0, "{error}");
    let object: Value = serde_saphyr::from_str(&output).unwrap();
    (object["spec"]["template"].clone(), error)
}

#[test]
fn inject_warns_of_a_missing_certificate_and_an_unbounded_cache() {
    let folder = Folder::new("{secrets: cluster, applications: [apps/*, shop/web], redis: {}}");
    let cache = "--cache-config redis,host=127.0.0.1 --cache-config=redis,port=6380";
    for (namespace, account, arguments, expected) in [
        (Some("apps"), None, "", None),
        (Some("shop"), Some("web"), "", None),
        (Some("shop"), None, "", Some("shop/default")),
        (Some("ai-platform"), Some("web"), "", Some("ai-platform/web")),
        (None, None, "", Some("only in: apps")),
        (Some("apps"), None, cache, Some("allkeys-lru")),
    ] {
        let pod = json!({"serviceAccountName": account, "containers": [{"name": "web", "args": [arguments]}]});
        let (_, error) = inject(&folder, namespace, &json!({"spec": pod}));
        assert_eq!(error.contains("warning"), expected.is_some(), "{error}");
        assert!(error.contains(expected.unwrap_or_default()), "{error}");
    }
}

#[test]
fn exactly_the_ports_that_a_router_dials_bypass_istio() {
    const KEY: &str = "traffic.sidecar.istio.io/excludeOutboundPorts";
    let folder = Folder::new("{secrets: cluster, istio_annotation: true, redis: {port: 7000}, seaweedfs: {}}");
    let mut addresses = folder.text("config/mariadb-router.yaml");
    addresses += &folder.yaml("config/supervisor-0.yaml")["clusters"].to_string();
    let mut ports = Vec::from_iter(addresses.split("cluster.local:").skip(1).map(|rest| &rest[..4]));
    ports.sort_unstable();
    ports.dedup();
    let patch = folder.yaml("sidecar-mariadb/patch.yaml");
    assert_eq!(
        patch["spec"]["template"]["metadata"]["annotations"][KEY],
        ports.join(",")
    );
    let own = json!({"metadata": {"annotations": {KEY: "9092, 3306"}}, "spec": {"containers": [{"name": "web"}]}});
    let (template, _) = inject(&folder, None, &own);
    assert_eq!(template["metadata"]["annotations"][KEY], ports.join(",") + ",9092");
}

#[test]
fn redis_servers_get_the_modules_of_their_image() {
    let folder = Folder::new("{secrets: cluster, redis: {}, backup: {claim: nfs}}");
    for file in ["redis.yaml", "backup.yaml"] {
        assert!(folder.text(file).contains("--module-dir=/usr/local/lib/redis/modules"));
    }
    let dir = folder.0.path();
    fs::write(dir.join("empty.so"), "").unwrap();
    fs::write(dir.join("json.so"), "module").unwrap();
    // `echo` prints the arguments that the server would get.
    std::os::unix::fs::symlink("/bin/echo", dir.join("redis-server")).unwrap();
    let loaded = format!("--port 0 --loadmodule {}/json.so\n", text(dir));
    for (modules, expected) in [(text(dir), loaded.as_str()), ("missing", "--port 0\n")] {
        for (verb, program) in [
            (["sidecar", "redis-server"], None),
            (["redis", "serve"], Some("redis-server")),
        ] {
            let mut command = crate::quorate();
            command
                .current_dir(dir)
                .env("PATH", format!("{}:/usr/bin:/bin", text(dir)));
            command
                .args(verb)
                .args(["--module-dir", modules])
                .args(program.map(|_| "--start-empty"));
            let output = command.arg("--").args(program).args(["--port", "0"]).output().unwrap();
            assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
        }
    }
}
