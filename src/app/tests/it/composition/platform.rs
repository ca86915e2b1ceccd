//! The manifests of the inference platform.

use std::collections::BTreeSet;
use std::process::Command;

use regex::Regex;
use serde_json::{Value, json};

use super::{Folder, assert_files_exist, find, list, name};

fn values(platform: &str) -> String {
    format!("seaweedfs: {{}}\nsidecar: classic\nplatform: {platform}\n")
}

/// The objects in the platform's namespace.
fn objects(folder: &Folder) -> Vec<Value> {
    let mut all = folder.objects();
    all.retain(|it| it["metadata"]["namespace"] == "ai-platform");
    all
}

fn pod<'a>(objects: &'a [Value], deployment: &str) -> &'a Value {
    &find(objects, "Deployment", deployment)["spec"]["template"]["spec"]
}

fn named<'a>(entries: &'a Value, wanted: &str) -> &'a Value {
    list(entries)
        .find(|it| it["name"] == wanted)
        .unwrap_or_else(|| panic!("no {wanted} in {entries}"))
}

#[test]
fn pods_find_their_files_and_accounts_in_their_own_namespace() {
    let folder = Folder::new(&values(
        "{active: a, pools: {a: {}, b: {repository: 's3://models/live/'}, c: {sidecar: false, rollout: {watch_s: 3}}}}",
    ));
    let objects = objects(&folder);
    for deployment in ["model-registry", "triton-a", "triton-b", "triton-c"] {
        let pod = pod(&objects, deployment);
        let account = name(find(
            &objects,
            "ServiceAccount",
            pod["serviceAccountName"].as_str().unwrap(),
        ));
        assert!(
            folder
                .text("config/supervisor-0.yaml")
                .contains(&format!("ai-platform/{account}"))
        );
        assert_eq!(pod["containers"][0]["name"] == "quorate", deployment != "triton-c");
        for container in list(&pod["containers"]) {
            assert_files_exist(&objects, pod, container, deployment);
            for source in list(&container["env"]).filter_map(|it| it.pointer("/valueFrom/secretKeyRef")) {
                assert!(
                    find(&objects, "Secret", source["name"].as_str().unwrap())["data"][source["key"].as_str().unwrap()]
                        .is_string()
                );
            }
            if container["name"] == "triton" {
                assert_eq!(named(&container["env"], "AWS_EC2_METADATA_DISABLED")["value"], "true");
            }
        }
    }
    let config = |map| {
        find(&objects, "ConfigMap", map)["data"]["config.yaml"]
            .as_str()
            .unwrap()
    };
    let registry: quorate_registry::Config = serde_saphyr::from_str(config("model-registry")).unwrap();
    assert_eq!(registry.complaints(), [""; 0]);
    let syncer: quorate_registry::syncer::Config = serde_saphyr::from_str(config("triton-c")).unwrap();
    assert_eq!(syncer.complaints(), [""; 0]);
    assert_eq!((syncer.pool.as_str(), syncer.watch_s), ("c", 3));

    let polling = pod(&objects, "triton-b");
    assert_eq!(
        polling["containers"][1]["args"][0],
        "--model-repository=s3://127.0.0.1:8333/models/live"
    );
    assert_eq!(
        folder.yaml("sidecar-mariadb/router.yaml")["s3"]["cache"]["buckets"],
        json!(["models"])
    );
    assert_eq!(
        named(&polling["volumes"], "quorate-run")["emptyDir"],
        json!({}),
        "must survive a reboot"
    );

    assert!(
        !json!(objects)
            .to_string()
            .contains(&folder.text("secrets/mariadb/admin"))
    );
    assert!(
        !find(&objects, "Secret", "triton")
            .to_string()
            .contains(&folder.text("secrets/model-registry/token"))
    );
}

#[test]
fn the_secrets_job_may_update_exactly_the_platforms_secrets() {
    let installed = objects(&Folder::new(&values("{}")));
    let secrets: BTreeSet<&str> = installed.iter().filter(|it| it["kind"] == "Secret").map(name).collect();
    let objects = objects(&Folder::new(&format!("secrets: cluster\n{}", values("{}"))));
    let rule = &find(&objects, "Role", "quorate-secrets")["rules"][0];
    assert_eq!(
        BTreeSet::from_iter(list(&rule["resourceNames"]).filter_map(Value::as_str)),
        secrets
    );
    assert_eq!(
        find(&objects, "RoleBinding", "quorate-secrets")["subjects"][0]["namespace"],
        "quorate"
    );
    assert!(objects.iter().all(|it| it["kind"] != "Secret"));
}

#[test]
fn switching_the_active_pool_changes_only_the_service() {
    for (route, changed) in [(false, "triton"), (true, "inference-pods")] {
        let active = |pool: &str| {
            values(&format!(
                "{{route: {route}, ingress: {{}}, active: {pool}, pools: {{blue: {{}}, green: {{}}}}}}"
            ))
        };
        let folder = Folder::new(&active("blue"));
        let before = folder.objects();
        folder.write(&active("green")).unwrap();
        let after = folder.objects();
        let service = find(&after, "Service", changed);
        assert_eq!(
            Vec::from_iter(after.iter().filter(|it| !before.contains(it))),
            [service]
        );
        assert_eq!(
            service["spec"]["selector"],
            find(&after, "Deployment", "triton-green")["spec"]["selector"]["matchLabels"]
        );
    }
}

#[test]
fn only_a_new_installation_gets_the_route_by_default() {
    for (first, has_route) in [("{}", true), ("{route: false}", false)] {
        let folder = Folder::new(&values(first));
        folder.write(&values("{}")).unwrap();
        let objects = objects(&folder);
        assert_eq!(objects.iter().any(|it| it["kind"] == "DaemonSet"), has_route);
        let service = &find(&objects, "Service", "triton")["spec"];
        assert_eq!(service["internalTrafficPolicy"] == "Local", has_route);
    }
}

#[test]
fn the_response_cache_follows_tritons_release() {
    for (settings, redis, password_argument) in [
        ("image: 't:23.05-py3'", false, false),
        ("image: 't:23.06-py3'", false, false),
        ("image: 't:23.06-py3', cache: redis", true, true),
        ("image: 'mirror:5000/t:23.07-py3@sha256:00'", true, false),
        ("image: 'mirror:5000/t'", false, false),
        ("image: 't:1.2', cache: redis", true, false),
    ] {
        let folder = Folder::new(&format!(
            "secrets: cluster\n{}",
            values(&format!("{{pools: {{a: {{{settings}}}}}}}"))
        ));
        let all = folder.objects();
        let args = named(&pod(&all, "triton-a")["containers"], "triton")["args"].to_string();
        for option in [
            "redis,port=6392",
            "redis,connect_timeout=200",
            "redis,socket_timeout=200",
        ] {
            assert_eq!(args.contains(option), redis, "{settings}: {args}");
        }
        assert_ne!(args.contains("local,size=268435456"), redis, "{settings}: {args}");
        assert_eq!(args.contains("password"), password_argument, "{settings}: {args}");
        assert_eq!(all.iter().any(|it| name(it) == "triton-cache"), redis, "{settings}");
    }
}

#[test]
fn the_ingress_exposes_no_management_path() {
    for ingress in ["{}", "{models: [m]}"] {
        let objects = objects(&Folder::new(&values(&format!("{{ingress: {ingress}}}"))));
        let rules = &find(&objects, "Ingress", "triton")["spec"]["rules"][0]["http"]["paths"];
        let exposes = |path: &str| {
            list(rules).any(|rule| match rule["pathType"].as_str().unwrap() {
                "Exact" => rule["path"] == path,
                _ => Regex::new(rule["path"].as_str().unwrap()).unwrap().is_match(path),
            })
        };
        for path in [
            "/v2/models/m/infer",
            "/v2/models/m/ready",
            "/v2/models/m",
            "/v2/health/ready",
        ] {
            assert!(exposes(path), "{ingress}: {path}");
        }
        assert_eq!(exposes("/v2/models/other/versions/12/infer"), ingress == "{}");
        for path in [
            "/v2/repository/index",
            "/v2/repository/models/m/load",
            "/v2/repository/v2/models/m/unload",
            "/v2/models/m/trace/setting",
            "/v2/models/m/config",
            "/v2/logging",
            "/v2/systemsharedmemory/region/r/register",
        ] {
            assert!(!exposes(path), "{ingress}: {path}");
        }
    }
}

#[test]
fn invalid_settings_name_their_key_and_change_nothing() {
    let folder = Folder::new(&values("{}"));
    let before = folder.objects();
    let pool = |settings: &str| values(&format!("{{pools: {{a: {{{settings}}}}}}}"));
    for (values, expected) in [
        ("platform:\n".to_owned(), "add `seaweedfs: {}`"),
        (
            format!("clusters: {{a: {{}}, mariadb: {{}}}}\n{}", values("{}")),
            "platform.database is not set",
        ),
        (values("{namespace: quorate}"), "the tier's own"),
        (values("{seaweedfs: other}"), "name one of: seaweedfs"),
        (values("{pools: {a: {}, b: {}}}"), "platform.active is not set"),
        (values("{active: b, pools: {a: {}, b: {replicas: 0}}}"), "0 replicas"),
        (values("{pools: {GPU_1: {}}}"), "GPU_1"),
        (values("{ingress: {host: 'https://a.example'}}"), "ingress.host"),
        (values("{ingress: {models: ['.*']}}"), "ingress.models"),
        (values("{ingress: {grpc: true, models: [m]}}"), "ingress.grpc"),
        (pool("image: 't:23.05-py3', cache: redis"), "23.06 or later"),
        (pool("repository: 's3://127.0.0.1:8333/models/r'"), "without a host"),
        (pool("repository: 's3://models/r', sidecar: false"), "pools.a.sidecar"),
        (pool("args: [--model-control-mode=poll]"), "manages this option"),
        (pool("pod: {resources: {limits: {gpu: 1}}}"), "pools.a.pod.resources"),
    ] {
        let error = folder.write(&values).unwrap_err();
        assert!(error.contains(expected), "{values}: {error}");
    }
    assert!(before == folder.objects());
}

#[test]
fn only_a_new_platform_gets_s3_accounts_for_its_own_buckets() {
    let pools = "active: a, pools: {a: {}, b: {repository: 's3://models/live'}}";
    for (first, is_own) in [("", true), ("own_s3_accounts: false, ", false)] {
        let folder = Folder::new(&values(&format!("{{{first}{pools}}}")));
        folder.write(&values(&format!("{{{pools}}}"))).unwrap();
        let (objects, accounts) = (objects(&folder), folder.yaml("secrets/s3.json"));
        assert_eq!(named(&accounts["identities"], "app")["actions"][0], "Admin");
        assert_ne!(json!(objects).to_string().contains(&folder.text("secrets/s3")), is_own);
        for (user, actions) in [
            ("triton", json!(["List:models", "Read:models"])),
            ("model-registry", json!(["Admin:model-registry"])),
        ] {
            let account = named(&accounts["identities"], if is_own { user } else { "app" });
            assert_eq!(
                account["credentials"][0]["secretKey"],
                find(&objects, "Secret", user)["data"]["s3"]
            );
            assert_eq!(account["actions"] == actions, is_own);
        }
        folder
            .write(&values(&format!("{{{pools}}}\nsecrets: cluster")))
            .unwrap();
        assert_ne!(folder.text("supervisors.yaml").contains("--shared-s3-account"), is_own);
    }
}

#[test]
fn a_new_gpu_pool_does_not_start_without_a_gpu() {
    let folder = Folder::new(&values("{pools: {old: {require_gpu: false}}}"));
    folder
        .write(&values(
            "{active: old, pools: {old: {}, new: {}, cpu: {gpus: 0}, amd: {gpu_resource: amd.com/gpu}}}",
        ))
        .unwrap();
    let objects = objects(&folder);
    for pool in ["old", "new", "cpu", "amd"] {
        let command = &named(&pod(&objects, &format!("triton-{pool}"))["containers"], "triton")["command"];
        let words = Vec::from_iter(list(command).map(|it| it.as_str().unwrap().replace("tritonserver", "true")));
        let ended = Command::new(&words[0])
            .args(&words[1..])
            .env("CUDA_VISIBLE_DEVICES", "")
            .output()
            .unwrap();
        assert_eq!(ended.status.success(), pool != "new", "{pool}: {ended:?}");
        assert_eq!(
            ended.stderr.starts_with(b"no usable GPU"),
            pool == "new",
            "{pool}: {ended:?}"
        );
    }
}

#[test]
fn an_image_of_redis_7_0_gets_a_warning() {
    for (image, warns) in [
        ("redis:7.0", true),
        ("mirror:5000/redis:7.0.15-alpine", true),
        ("redis:7.2", false),
    ] {
        let folder = Folder::new(&format!("{{secrets: cluster, redis: {{image: '{image}'}}}}"));
        let (_, _, printed) = crate::run(&["manifests", crate::text(folder.0.path())]);
        assert_eq!(printed.contains("CVE-2025-49844"), warns, "{printed}");
    }
}
