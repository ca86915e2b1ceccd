//! Manifests with a backup worker. The Kubernetes suite `restore` runs them.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Folder, assert_files_exist, find, list};
use crate::{run, text};

const ALL: &str = "clusters: {a: {}, b: {}}\nredis: {}\nseaweedfs: {cached_buckets: [m]}
backup: {claim: nfs, key_secret: backup-key, schedule: {keep_days: 30}}\n";

#[test]
fn the_worker_reaches_each_cluster_through_its_own_uncached_router() {
    let folder = Folder::new(ALL);
    assert_eq!(folder.yaml("config/supervisor-0.yaml")["backup"]["keep_days"], 30);
    let worker: quorate_backup::Config = serde_json::from_value(folder.yaml("config/backup.yaml")).unwrap();
    assert_eq!(worker.complaints(), [""; 0]);
    let mut listeners = BTreeSet::new();
    for cluster in ["a", "b"] {
        let router: quorate_router::Config =
            serde_json::from_value(folder.yaml(&format!("config/backup.{cluster}.yaml"))).unwrap();
        router.check().unwrap();
        assert_eq!(router.cluster.as_str(), cluster);
        assert_eq!(
            router.listen.tunnel.unwrap().to_string(),
            worker.mariadb[cluster].router
        );
        assert!(router.s3.iter().all(|it| it.cache.is_none()));
        for side in router.s3.iter() {
            let store = &worker.seaweedfs["seaweedfs"];
            assert_eq!(store.filers.len(), 2);
            assert_eq!((&store.filers, store.filers_tls), (&side.filers, side.filers_tls));
        }
        let mut own = vec![router.listen.rw, router.listen.ro];
        own.extend(router.listen.tunnel.into_iter().chain(router.listen.admin));
        own.extend(
            router
                .redis
                .iter()
                .map(|it| it.listen)
                .chain(router.s3.iter().map(|it| it.listen)),
        );
        assert!(own.into_iter().all(|address| listeners.insert(address)));
    }
    let objects = folder.objects();
    let pod = &find(&objects, "Deployment", "backup")["spec"]["template"]["spec"];
    assert_files_exist(&objects, pod, &pod["containers"][0], "backup");
    for mount in list(&pod["containers"]).flat_map(|it| list(&it["volumeMounts"])) {
        assert_eq!(
            list(&pod["volumes"]).filter(|it| it["name"] == mount["name"]).count(),
            1,
            "{mount}"
        );
    }
}

#[test]
fn the_ca_key_is_saved_only_encrypted_and_only_if_the_cluster_has_it() {
    let in_cluster = format!("{ALL}secrets: cluster");
    let unencrypted = in_cluster.replace("key_secret: backup-key, ", "");
    for (values, saved) in [(ALL, false), (in_cluster.as_str(), true), (unencrypted.as_str(), false)] {
        assert_eq!(
            Folder::new(values).text("backup.yaml").contains("pki/ca.key"),
            saved,
            "{values}"
        );
    }
}

#[test]
fn restore_jobs_fill_the_claims_that_the_stateful_sets_will_use() {
    let folder = Folder::new(ALL);
    let point = "--to-time=2026-01-02T03:04:05Z";
    let (code, out, error) = run(&["manifests", text(folder.0.path()), "--restore", point]);
    assert_eq!(code, 0, "{error}");
    let (jobs, objects) = (serde_saphyr::from_multiple::<Value>(&out).unwrap(), folder.objects());
    for cluster in ["a", "b"] {
        assert_eq!(
            find(&jobs, "PersistentVolumeClaim", &format!("data-{cluster}-0"))["spec"],
            find(&objects, "StatefulSet", cluster)["spec"]["volumeClaimTemplates"][0]["spec"]
        );
        let pod = &find(&jobs, "Job", &format!("restore-{cluster}"))["spec"]["template"]["spec"];
        let command = Vec::from_iter(list(&pod["containers"][0]["command"]).skip(1).filter_map(Value::as_str));
        assert!(command.contains(&point));
        // The arguments parse, and the command gets as far as the pod's files.
        let (_, _, error) = run(&command);
        assert!(error.contains("cannot read the configuration"), "{error}");
    }
}

#[test]
fn unusable_backup_settings_are_refused() {
    let s3 =
        |endpoint: &str| format!("s3: {{location: 's3://bucket/p', endpoint: '{endpoint}', credentials_secret: keys}}");
    let folder = Folder::new(&ALL.replace("claim: nfs", &s3("https://s3.example.org")));
    let own = s3("http://s3.quorate.svc:8333");
    for (good, bad, message) in [
        ("claim: nfs", own.as_str(), "own store"),
        ("claim: nfs, ", "", "exactly one"),
        ("backup: ", "backup: #", "no value"),
        ("b: {}", "b: {}, backup: {}", "clash"),
        ("backup-key", "quorate-backup", "reserved"),
        ("backup-key", "AGE-SECRET-KEY-1X", "not a valid object name"),
        ("keep_days: 30", "exclude: [cache]", "exclude has"),
    ] {
        let error = folder.write(&ALL.replacen(good, bad, 1)).unwrap_err();
        assert!(error.contains(message) && !error.contains("AGE-"), "{bad}: {error}");
    }
}
