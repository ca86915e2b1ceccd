//! `quorate init`: the generated files and the settings that it refuses. The `backup` chaos tests run the result.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::{run, text};

const ALL: &str = "hosts: {a: 10.0.0.1, b: 10.0.0.2, c: c.example.org, web: 10.0.0.4}
supervisors: [a, b, c]
routers: [web]
mariadb: {hosts: [a, b, c], buffer_pool_mib: 2Gi}
redis: {hosts: [a, b, c]}
seaweedfs: {hosts: [a, b, c]}
backup: {host: c, repository: /mnt/backup, schedule: {keep_days: 30}}
";

fn init(dir: &Path, settings: &str) -> Result<(), String> {
    fs::write(dir.join("hosts.yaml"), settings).unwrap();
    match run(&["init", text(dir)]) {
        (0, ..) => Ok(()),
        (_, _, error) => Err(error),
    }
}

fn files(dir: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), fs::read_to_string(path).unwrap());
        }
    }
    found
}

fn check_config(host: &Path, role: &str, command: &[&str]) {
    let etc = host.join("etc/quorate");
    let config = etc.join(format!("{role}.yaml"));
    fs::write(
        &config,
        fs::read_to_string(&config).unwrap().replace("/etc/quorate", text(&etc)),
    )
    .unwrap();
    let (code, _, error) = run(&[command, &["--config", text(&config), "--check-config"]].concat());
    assert_eq!(code, 0, "{role}: {error}");
}

#[test]
fn every_role_accepts_its_files_and_hosts_get_only_their_own_secrets() {
    let dir = tempfile::tempdir().unwrap();
    init(dir.path(), ALL).unwrap();
    let hosts = dir.path().join("hosts");
    let all = files(&hosts);
    assert!(
        all.keys()
            .all(|path| path.metadata().unwrap().permissions().mode() & 0o077 == 0)
    );
    for (secret, holders) in [("pki/ca.key", ""), ("backup.key", "c"), ("mariadb/admin", "a b c")] {
        let value = fs::read_to_string(dir.path().join("secrets").join(secret)).unwrap();
        let has = |host: &&str| files(&hosts.join(host)).values().any(|it| it.contains(&value));
        assert_eq!(
            Vec::from_iter(["a", "b", "c", "web"].into_iter().filter(has)).join(" "),
            holders,
            "{secret}"
        );
    }
    assert!(all[&hosts.join("a/etc/quorate/supervisor.yaml")].contains("keep_days: 30"));
    check_config(&hosts.join("c"), "supervisor", &["supervise"]);
    check_config(&hosts.join("c"), "agent", &["agent"]);
    check_config(&hosts.join("c"), "backup", &["backup", "serve"]);
    check_config(&hosts.join("web"), "router", &["route"]);
}

#[test]
fn the_example_works_with_redis_alone() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run(&["init", text(dir.path())]).0, 0);
    let example = fs::read_to_string(dir.path().join("hosts.yaml")).unwrap();
    let settings = example
        .replace("mariadb:", "# mariadb:")
        .replace("# redis", "redis")
        .replace("# backup", "backup");
    init(dir.path(), &settings).unwrap();
    let host = dir.path().join("hosts/db3");
    check_config(&host, "supervisor", &["supervise"]);
    check_config(&host, "router", &["route"]);
    check_config(&host, "backup", &["backup", "serve"]);
}

#[test]
fn a_second_run_keeps_credentials_and_server_ids() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = dir.path().join("hosts");
    init(dir.path(), ALL).unwrap();
    let first = files(&hosts);
    init(dir.path(), &ALL.replace("[a, b, c], buffer", "[web, c, a], buffer")).unwrap();
    let agent = hosts.join("a/etc/quorate/agent.yaml");
    assert_eq!(files(&hosts)[&agent], first[&agent]);
    init(dir.path(), ALL).unwrap();
    assert!(files(&hosts) == first);

    fs::write(hosts.join("notes"), "mine").unwrap();
    assert!(init(dir.path(), ALL).unwrap_err().contains("was not written by"));
    fs::remove_file(hosts.join("notes")).unwrap();
    fs::remove_dir_all(dir.path().join("secrets")).unwrap();
    assert!(init(dir.path(), ALL).unwrap_err().contains("new credentials"));
    assert!(files(&hosts) == first);
}

#[test]
fn settings_that_cannot_work_are_refused_with_the_field() {
    let dir = tempfile::tempdir().unwrap();
    for (good, bad, message) in [
        ("web: ", "../web: ", "not a valid name"),
        ("10.0.0.4", "'x; reboot'", "hosts.web is"),
        ("10.0.0.4", "10.0.0.256", "hosts.web is"),
        ("10.0.0.4", "10.0.0.1", "same address"),
        ("[a, b, c]", "[a, b]", "supervisors has 2 hosts"),
        ("[a, b, c]", "[a, b, b]", "supervisors has b twice"),
        ("[web]", "[www]", "routers has the unknown host"),
        ("[web]", "[a]", "web has no role"),
        ("2Gi", "4", "buffer_pool_mib is 4"),
        ("mariadb:", "#", "seaweedfs needs mariadb"),
        ("backup:", "backup: #", "backup has no value"),
        ("/mnt/backup", "/tmp/backup", "backup.repository is"),
        ("/mnt/backup", "'s3://bucket/prefix'", "backup-credentials"),
        ("keep_days: 30", "at: noon", "noon"),
    ] {
        let error = init(dir.path(), &ALL.replacen(good, bad, 1)).unwrap_err();
        assert!(error.contains(message), "{bad}: {error}");
        assert!(!dir.path().join("hosts").exists(), "{bad}");
    }
}

#[test]
fn the_lossless_redis_recipe_reaches_servers_and_routers() {
    let dir = tempfile::tempdir().unwrap();
    let with = |keys: &str| init(dir.path(), &ALL.replace("redis: {", &format!("redis: {{{keys}, ")));
    assert!(with("replicas: 3").unwrap_err().contains("redis.replicas"));
    assert!(
        with("settings: {dir: /x}")
            .unwrap_err()
            .contains("hosts.yaml: redis.settings.dir")
    );
    assert!(
        with("settings: {appendfsync: alwys}")
            .unwrap_err()
            .contains("redis.settings.appendfsync")
    );
    with("replicas: 2, durability: replicated, settings: {appendfsync: always}").unwrap();
    let count = |folder, text| {
        files(&dir.path().join(folder))
            .values()
            .filter(|it| it.contains(text))
            .count()
    };
    assert_eq!(count("hosts", "\nappendfsync always\n"), 9);
    assert_eq!(count("hosts", "--masters=3"), 1);
    assert_eq!(count("hosts/web", "durability: replicated"), 1);
}

#[test]
fn a_hosts_name_works_in_place_of_its_address() {
    let dir = tempfile::tempdir().unwrap();
    let settings = ALL
        .replace(
            "web: 10.0.0.4",
            "web: 10.0.0.4, gpu: 10.0.0.5, lb: 10.0.0.6, nas: 10.0.0.7",
        )
        .replace("/mnt/backup", "s3://backups/tier, endpoint: 'http://nas:9000'")
        + "inference: {servers: [{host: gpu}, {host: c, http: 9000}, {host: elsewhere}]}
router: {listen: {proxy_from: [lb, 10.1.0.0/16]}, s3: {gateways: ['b:8334'], filers: ['b:8888']}}
";
    fs::create_dir(dir.path().join("secrets")).unwrap();
    let credentials = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=example\n";
    fs::write(dir.path().join("secrets/backup-credentials"), credentials).unwrap();
    let config = |file: &str| -> serde_json::Value {
        serde_saphyr::from_str(&fs::read_to_string(dir.path().join("hosts").join(file)).unwrap()).unwrap()
    };
    init(dir.path(), &settings).unwrap();
    let router = config("web/etc/quorate/router.yaml");
    let servers = router["inference"]["servers"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(servers.iter().map(|it| &it["host"])),
        ["10.0.0.5", "c.example.org", "elsewhere"]
    );
    assert_eq!(
        router["listen"]["proxy_from"],
        serde_json::json!(["10.0.0.6", "10.1.0.0/16"])
    );
    assert_eq!(router["s3"]["gateways"], serde_json::json!(["10.0.0.2:8334"]));
    let endpoint = || config("c/etc/quorate/backup.yaml")["repository"]["endpoint"].take();
    assert_eq!(endpoint(), "http://10.0.0.7:9000");
    assert!(
        ["gpu", "lb", "nas"]
            .iter()
            .all(|it| !dir.path().join("hosts").join(it).exists())
    );

    // The certificate has the name.
    let with_tls = settings.replace("http://nas", "https://a");
    assert!(
        init(dir.path(), &with_tls)
            .unwrap_err()
            .contains("host nas has no role")
    );
    init(dir.path(), &with_tls.replace(", nas: 10.0.0.7", "")).unwrap();
    assert_eq!(endpoint(), "https://a:9000");
}
