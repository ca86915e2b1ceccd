use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_api::pki::CA_CERT;
use quorate_api::tls::{TlsFiles, inspect};
use serde_json::{Value, json};

use super::*;
use crate::config::{RoleConfig, read_checked};
use crate::kubernetes::secrets::certificates;
use crate::site::quorate_yaml::layout::files::CA;
use crate::site::quorate_yaml::layout::supervisors;

/// Every file below a folder, with its content.
fn files(dir: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), fs::read_to_string(&path).unwrap());
        }
    }
    found
}

/// The errors in a configuration and in the certificates that its pod will mount.
fn complaints<T: RoleConfig>(dir: &Path, name: &str) -> Vec<String> {
    let config: T = read_checked(&dir.join(format!("config/{name}.yaml"))).unwrap();
    let (_, expected) = config.certificates().unwrap();
    let secret = |file: String| dir.join("secrets").join(file);
    let files = TlsFiles::new(
        secret(CA.to_owned()),
        secret(format!("pki/{name}.crt")),
        secret(format!("pki/{name}.key")),
    );
    inspect(&files, &expected)
}

#[test]
fn every_pod_has_a_configuration_with_certificates_that_fit() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("tier");
    fs::create_dir(&dir).unwrap();
    fs::write(
        dir.join(FILE),
        "clusters: {main: {}, billing: {nodes: 1}}\nrouters: 1\n",
    )
    .unwrap();
    write(&dir, &[]).unwrap();
    for name in supervisors::names() {
        assert_eq!(complaints::<quorate_supervisor::Config>(&dir, &name), [""; 0], "{name}");
    }
    for name in ["main-0", "main-1", "main-2", "billing-0"] {
        assert_eq!(complaints::<quorate_agent::Config>(&dir, name), [""; 0], "{name}");
    }
    for name in ["config/main-router.yaml", "sidecar-billing/router.yaml"] {
        let config: quorate_router::Config = read_checked(&dir.join(name)).unwrap();
        assert!(config.enrolment.is_some(), "{name}");
    }
}

/// `make test-kubernetes` compares the objects that Helm and `kubectl` render.
#[test]
fn the_folder_is_a_chart_that_finds_its_files_and_keeps_the_authority_out() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("tier");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join(FILE), "{redis: {}, seaweedfs: {}}\n").unwrap();
    write(&dir, &[]).unwrap();
    let ignored = fs::read_to_string(dir.join(".helmignore")).unwrap();
    assert!(ignored.lines().any(|line| line == "secrets/pki/ca.key"));
    let templates = files(&dir.join("templates"));
    let text: String = templates.values().map(String::as_str).collect();
    let taken: Vec<&str> = text
        .split(".Files.Get \"")
        .skip(1)
        .filter_map(|rest| rest.split('"').next())
        .collect();
    assert!(taken.len() > 40, "{taken:?}");
    for file in taken {
        assert!(dir.join(file).is_file(), "{file}");
        assert!(!ignored.lines().any(|line| file.starts_with(line)), "{file}");
    }
}

#[test]
fn a_redis_cluster_comes_with_certificates_and_every_router_serves_it() {
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join(FILE), "redis: {maxmemory_policy: allkeys-lru}\n").unwrap();
    write(home.path(), &[]).unwrap();
    let text = |name: &str| fs::read_to_string(home.path().join(name)).unwrap();
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text("redis.yaml")).unwrap();
    let kinds: Vec<&str> = objects.iter().map(|it| it["kind"].as_str().unwrap()).collect();
    assert_eq!(
        kinds,
        ["Service", "PodDisruptionBudget", "NetworkPolicy", "StatefulSet", "Job"]
    );
    assert!(text("config/redis.conf").contains("maxmemory-policy allkeys-lru"));
    assert!(home.path().join("secrets/pki/redis-5.crt").exists());
    for name in ["config/mariadb-router.yaml", "sidecar-mariadb/router.yaml"] {
        let config: quorate_router::Config = read_checked(&home.path().join(name)).unwrap();
        assert_eq!(config.redis[0].nodes.len(), 6, "{name}");
    }
    assert!(text("sidecar-mariadb/kustomization.yaml").contains("redis"));
    let config: quorate_supervisor::Config = read_checked(&home.path().join("config/supervisor-0.yaml")).unwrap();
    assert!(config.redis["redis"].tls.is_some());
}

#[test]
fn a_seaweedfs_keeps_its_names_in_the_first_database_and_every_router_serves_it() {
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join(FILE), "seaweedfs: {volumes: 4}\n").unwrap();
    write(home.path(), &[]).unwrap();
    let text = |name: &str| fs::read_to_string(home.path().join(name)).unwrap();
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text("seaweedfs.yaml")).unwrap();
    let sets: Vec<(&str, u64)> = objects
        .iter()
        .filter(|it| it["kind"] == "StatefulSet")
        .map(|it| {
            (
                it["metadata"]["name"].as_str().unwrap(),
                it["spec"]["replicas"].as_u64().unwrap(),
            )
        })
        .collect();
    let expected = [("seaweedfs-master", 3), ("seaweedfs-volume", 4), ("seaweedfs-filer", 2)];
    assert_eq!(sets, expected);
    let password = text("secrets/seaweedfs");
    assert!(
        text("secrets/filer.toml").contains(password.trim()) && text("secrets/database.sql").contains(password.trim())
    );
    assert!(text("secrets/s3.json").contains(text("secrets/s3").trim()));
    let config: quorate_router::Config = read_checked(&home.path().join("sidecar-mariadb/router.yaml")).unwrap();
    assert_eq!(config.s3[0].gateways.len(), 2);
    assert!(config.listen.tunnel.is_some(), "the filers need the primary");
    let config: quorate_supervisor::Config = read_checked(&home.path().join("config/supervisor-0.yaml")).unwrap();
    assert_eq!(config.seaweedfs["seaweedfs"].masters.len(), 3);
    let accounts = config.kubernetes.unwrap().routers.unwrap().service_accounts;
    assert!(accounts.contains(&"quorate/seaweedfs".to_owned()), "{accounts:?}");
}

/// Regression: uploads stalled for over 30 s after the loss of a node that had one of two DNS pods.
#[test]
fn seaweedfs_servers_repeat_a_lost_dns_query_every_second() {
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join(FILE), "seaweedfs: {}\n").unwrap();
    write(home.path(), &[]).unwrap();
    let text = fs::read_to_string(home.path().join("seaweedfs.yaml")).unwrap();
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    let sets = objects.iter().filter(|it| it["kind"] == "StatefulSet");
    let options = Vec::from_iter(sets.map(|it| &it["spec"]["template"]["spec"]["dnsConfig"]["options"]));
    // Kubernetes rejects numbers here.
    let expected = serde_json::json!([{"name": "timeout", "value": "1"}, {"name": "attempts", "value": "10"}]);
    assert_eq!(options, [&expected; 3]);
}

/// Every pod could delete a bucket's volumes at a master.
#[test]
fn of_a_seaweedfs_only_gateways_and_filers_are_open_to_other_pods() {
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join(FILE), "seaweedfs: {}\n").unwrap();
    write(home.path(), &[]).unwrap();
    let text = fs::read_to_string(home.path().join("seaweedfs.yaml")).unwrap();
    assert!(text.contains("-disableHttp"));
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    let mut open = Vec::new();
    for policy in objects.iter().filter(|it| it["kind"] == "NetworkPolicy") {
        let rules = policy["spec"]["ingress"].as_array().unwrap();
        for rule in rules.iter().filter(|rule| rule["from"].is_null()) {
            let ports = rule["ports"].as_array().unwrap().iter();
            open.extend(ports.map(|port| format!("{} {}", policy["metadata"]["name"], port["port"]).replace('"', "")));
        }
    }
    assert_eq!(
        open,
        [
            "seaweedfs-master metrics",
            "seaweedfs-volume metrics",
            "seaweedfs-filer http",
            "seaweedfs-filer s3",
            "seaweedfs-filer metrics"
        ]
    );
    let has_ping = |it: &Value| it["spec"]["ingress"][0]["ports"][1]["port"] == 18_334;
    assert!(objects.iter().any(has_ping), "supervisors cannot ping the gateways");
    let config: quorate_router::Config = read_checked(&home.path().join("sidecar-mariadb/router.yaml")).unwrap();
    assert!(config.s3[0].filers_tls);
}

/// Jobs are immutable, so another version needs new ones. Changed server settings must restart the pods without manual
/// action.
#[test]
fn another_version_makes_new_jobs_and_changed_settings_restart_pods() {
    let home = tempfile::tempdir().unwrap();
    let made = |values: &str| -> BTreeMap<String, Value> {
        fs::write(home.path().join(FILE), values).unwrap();
        write(home.path(), &[]).unwrap();
        let files =
            ["supervisors", "mariadb", "redis", "seaweedfs"].map(|name| home.path().join(format!("{name}.yaml")));
        let texts = files.map(|file| fs::read_to_string(file).unwrap());
        let objects = texts
            .iter()
            .flat_map(|text| serde_saphyr::from_multiple::<Value>(text).unwrap());
        let pods = objects.filter(|it| !it["spec"]["template"].is_null());
        pods.map(|it| {
            (
                it["metadata"]["name"].as_str().unwrap().to_owned(),
                it["spec"]["template"].clone(),
            )
        })
        .collect()
    };
    let first = made("{redis: {}, seaweedfs: {}}");
    let next = made("{redis: {}, seaweedfs: {}, image: 'localhost/quorate:next'}");
    let jobs = |pods: &BTreeMap<String, Value>| -> Vec<String> {
        let names = pods.keys();
        names
            .filter(|name| name.starts_with("redis-create-") || name.starts_with("seaweedfs-database-"))
            .cloned()
            .collect()
    };
    assert!(jobs(&first).len() == 2 && jobs(&first).iter().all(|name| !jobs(&next).contains(name)));

    let wider = made("{redis: {}, seaweedfs: {}, clusters: {mariadb: {nodes: 4}}}");
    assert_eq!(first["mariadb"], wider["mariadb"], "the others stay when one is added");
    assert_ne!(first["supervisor"], wider["supervisor"], "they must know the new one");
    let cache = made("{redis: {maxmemory_policy: allkeys-lru}, seaweedfs: {}}");
    assert_ne!(first["redis"], cache["redis"]);
}

#[test]
fn a_second_run_changes_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), &[]).unwrap();
    let before = files(dir.path());
    write(dir.path(), &[]).unwrap();
    assert_eq!(before, files(dir.path()));
    assert!(before.contains_key(&dir.path().join("secrets/token")));
}

#[test]
fn a_mistake_in_the_answers_is_named() {
    let dir = tempfile::tempdir().unwrap();
    for (values, word) in [
        ("clusters: {main: {node: 3}}", "node"),
        ("clusters: {main: {nodes: 0}}", "clusters.main.nodes"),
        ("applications: [apps]", "applications"),
        ("redis: {nodes: 5}", "redis.nodes"),
        ("seaweedfs: {volumes: 2}", "seaweedfs.volumes"),
        ("redis: {maxmemory_policy: 'a b'}", "maxmemory_policy"),
        ("clusters: {supervisor: {}}", "supervisor"),
        ("supervisor_disk: {size: 200GB}", "200GB"),
        ("clusters: {quorate: {}}", "not a valid name"),
        ("cert_manager: {issuer: site, ca: x}", "cert_manager.issuer"),
        ("cert_manager: {issuer: Issuer/site, ca: x}", "cert_manager.ca"),
        ("{sidecar: classic, seaweedfs: {}, routers: 0}", "routers"),
    ] {
        fs::write(dir.path().join(FILE), values).unwrap();
        let error = format!("{:?}", write(dir.path(), &[]).unwrap_err());
        assert!(error.contains(word), "{values}: {error}");
    }
}

#[test]
fn an_application_gets_one_router_and_keeps_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), &[]).unwrap();
    let app = "\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: apps}
spec:
  template:
    spec:
      initContainers: [{name: migrate}]
      containers: [{name: web}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
";
    let once = inject(dir.path(), None, app).unwrap().0;
    let objects: Vec<Value> = serde_saphyr::from_multiple(&once).unwrap();
    let kinds: Vec<&str> = objects.iter().map(|it| it["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["Secret", "Deployment", "Service"]);
    assert_eq!(objects[0]["metadata"]["namespace"], "apps");
    let pod = &objects[1]["spec"]["template"]["spec"];
    let names = |list: &str| -> Vec<String> {
        let all = pod[list].as_array().unwrap();
        all.iter().map(|it| it["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(
        names("initContainers"),
        ["quorate", "migrate"],
        "before what may need the database"
    );
    assert_eq!(names("containers"), ["web"]);
    assert_eq!(inject(dir.path(), None, &once).unwrap().0, once, "it has one");

    fs::write(dir.path().join(FILE), "{sidecar: classic, secrets: cluster}").unwrap();
    let again: Vec<Value> = serde_saphyr::from_multiple(&inject(dir.path(), None, &once).unwrap().0).unwrap();
    let pod = &again[0]["spec"]["template"]["spec"];
    assert_eq!(pod["initContainers"], json!([{"name": "migrate"}]));
    assert!(pod["containers"][0]["lifecycle"]["postStart"].is_object());
    let refused = inject(dir.path(), None, &app.replace("Deployment", "Job")).unwrap_err();
    assert!(refused.to_string().contains("would never end"), "{refused}");
    inject(dir.path(), None, "{kind: Deployment, spec: odd}").unwrap_err();
}

#[test]
fn supervisors_have_the_root_key_only_while_renewal_is_enabled() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    for wanted in [true, false] {
        fs::write(dir.join(FILE), format!("renew_certificates: {wanted}\n")).unwrap();
        write(dir, &[]).unwrap();
        let renewer = quorate_api::pki::Renewer::load(&dir.join("secrets").join(CA), &dir.join("secrets/renewal.key"));
        assert_eq!(renewer.is_ok(), wanted);
        let configs = supervisors::names().map(|name| format!("config/{name}.yaml"));
        for file in configs.chain(["kustomization.yaml".to_owned()]) {
            assert_eq!(
                fs::read_to_string(dir.join(&file)).unwrap().contains("renewal.key"),
                wanted,
                "{file}"
            );
        }
    }
}

/// Kubernetes 1.28 drops the field, and the pod would wait for the router's end.
#[test]
fn with_classic_sidecars_no_init_container_keeps_running() {
    let home = tempfile::tempdir().unwrap();
    for (sidecar, native) in [("native", true), ("classic", false)] {
        fs::write(
            home.path().join(FILE),
            format!("{{sidecar: {sidecar}, seaweedfs: {{}}}}"),
        )
        .unwrap();
        write(home.path(), &[]).unwrap();
        assert_eq!(
            files(home.path())
                .values()
                .any(|text| text.contains("restartPolicy: Always")),
            native
        );
    }
}

#[test]
fn the_checked_in_overlay_matches_its_answers_and_holds_no_secret() {
    for name in ["three-node", "ai-platform"] {
        let overlay = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../manifests/overlays")
            .join(name);
        let home = tempfile::tempdir().unwrap();
        fs::copy(overlay.join(FILE), home.path().join(FILE)).unwrap();
        write(home.path(), &[]).unwrap();
        assert!(
            files(home.path()).values().eq(files(&overlay).values()),
            "run `make fix`"
        );
        assert!(!home.path().join("secrets").exists());
    }
}

#[test]
fn a_second_cluster_does_not_take_the_place_of_the_first() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    assert!(is_current(dir, &write(dir, &[]).unwrap()));
    fs::write(dir.join(FILE), "clusters: {second: {}}").unwrap();
    assert!(!is_current(dir, &load::read_existing(dir).unwrap()));
    assert!(
        write(dir, &[])
            .unwrap_err()
            .to_string()
            .contains("would remove the MariaDB cluster `mariadb`")
    );
    write(dir, &["mariadb".to_owned()]).unwrap();
}

/// Redis verifies its own and its clients' certificates with OpenSSL.
#[test]
fn certificates_are_valid_in_nineteen_years_and_replace_two_year_ones() {
    let home = tempfile::tempdir().unwrap();
    let (dir, pki) = (home.path(), home.path().join("secrets/pki"));
    fs::write(dir.join(FILE), "redis: {}\nseaweedfs: {}\nbackup: {claim: nfs}\n").unwrap();
    let holders = certificates::subjects(&write(dir, &[]).unwrap());
    let expired = || {
        let later = (quorate_api::clock::Clock.unix().0 / 1000 + 19 * 365 * 86_400).to_string();
        let is_expired = |name: &&str| {
            let arguments = ["verify", "-attime", &later, "-CAfile", CA_CERT, &format!("{name}.crt")];
            !std::process::Command::new("openssl")
                .args(arguments)
                .current_dir(&pki)
                .output()
                .unwrap()
                .status
                .success()
        };
        Vec::from_iter(holders.iter().map(|it| it.name.as_str()).filter(is_expired))
    };
    assert_eq!(expired(), [""; 0]);
    for (name, days) in [("redis-0", 730), ("redis-1", 90)] {
        let authority = quorate_api::pki::Authority::load(&pki)
            .unwrap()
            .with_cluster("mariadb")
            .with_days(days);
        authority.issue(quorate_api::tls::Role::Redis, name, &[]).unwrap();
    }
    write(dir, &[]).unwrap();
    assert_eq!(expired(), ["redis-1"], "a lifetime that the operator chose stays");
}

#[test]
fn only_new_volume_servers_get_a_subdirectory() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(FILE), "seaweedfs: {}\n").unwrap();
    let file = dir.path().join("seaweedfs.yaml");
    let generate = || {
        write(dir.path(), &[]).unwrap();
        fs::read_to_string(&file).unwrap()
    };
    let new = generate();
    assert!(new.contains("-dir=/data/quorate-volumes\n"));
    assert_eq!(generate(), new);
    let existing = new.replace("/quorate-volumes", "");
    fs::write(&file, &existing).unwrap();
    assert_eq!(generate(), new, "the lock file decides");
    fs::write(&file, &existing).unwrap();
    fs::remove_file(dir.path().join(LOCK_FILE)).unwrap();
    assert_eq!(generate(), existing);
}

#[test]
fn only_a_new_site_without_a_selector_gets_node_local_services() {
    let is_local = |dir: &tempfile::TempDir, settings: &str| {
        fs::write(dir.path().join("quorate.yaml"), format!("secrets: cluster\n{settings}")).unwrap();
        write(dir.path(), &[])?;
        let manifests = fs::read_to_string(dir.path().join("mariadb.yaml")).unwrap();
        let is_local = manifests.matches("internalTrafficPolicy: Local").count() == 2;
        assert_eq!(manifests.contains("kind: DaemonSet"), is_local);
        anyhow::Ok(is_local)
    };
    let [new, old, confined] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    assert!(is_local(&new, "").unwrap() && is_local(&new, "routers: 3").unwrap());
    assert!(!is_local(&old, "node_local: false").unwrap() && !is_local(&old, "").unwrap());
    let selector = "router_pod: {node_selector: {a: b}}";
    assert!(!is_local(&confined, selector).unwrap());
    is_local(&confined, &format!("{selector}\nnode_local: true")).unwrap_err();
}
