//! Files and text as users write them: each gets its evident meaning, or an error with the field, cause and fix.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::configuration::{AGENT, ROUTER, SUPERVISOR, check};
use crate::lab::Lab;
use crate::{program, run, text};

#[track_caller]
fn assert_reports((code, stderr): (i32, String), expected: i32, words: &[&str]) {
    assert_eq!(code, expected, "{stderr}");
    for word in words {
        assert!(stderr.contains(word), "`{word}` is missing in:\n{stderr}");
    }
}

fn manifests(dir: &Path, values: impl AsRef<[u8]>) -> (i32, String, String) {
    fs::write(dir.join("quorate.yaml"), values).unwrap();
    run(&["manifests", text(dir), "--json"])
}

#[test]
fn inject_keeps_octal_modes_strings_and_trailing_newlines() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(manifests(dir.path(), "secrets: cluster").0, 0);
    let app = dir.path().join("app.yaml");
    let yaml = "kind: Job\nspec: {template: {spec: {containers: [{name: a}], volumes: [{secret: {defaultMode: 0400}}]}}}\n\
                ---\ndata:\n  a: tRue\n  b: '0400'\nz: |+\n  text\n\n";
    fs::write(&app, yaml).unwrap();
    let (code, out, err) = run(&["inject", "--manifests", text(dir.path()), "-f", text(&app)]);
    assert_eq!(code, 0, "{err}");
    let objects: Vec<Value> = serde_saphyr::from_multiple(&out).unwrap();
    assert_eq!(
        objects[0]["spec"]["template"]["spec"]["volumes"][0]["secret"]["defaultMode"],
        0o400
    );
    assert_eq!(objects[1], json!({"data": {"a": "tRue", "b": "0400"}, "z": "text\n\n"}));
}

#[test]
fn manifest_values_get_their_evident_meaning() {
    let dir = tempfile::tempdir().unwrap();
    let yaml = "\u{feff}redis:\r\nseaweedfs: null\r\nclusters:\r\n  mariadb: {memory_mib: 8Gi}\r\n";
    let utf16: Vec<u8> = yaml.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [yaml.as_bytes(), &utf16] {
        let (code, out, err) = manifests(dir.path(), bytes);
        assert_reports((code, err), 0, &["warning", "`redis: {}`"]);
        let values: Value = serde_json::from_str(&out).unwrap();
        assert_eq!(values["clusters"]["mariadb"]["memory_mib"], 8192);
        assert_eq!(values["redis"]["nodes"], 6);
        assert_eq!(values["seaweedfs"], Value::Null);
    }
}

#[test]
fn wrong_manifest_values_name_the_fix() {
    let dir = tempfile::tempdir().unwrap();
    for (yaml, words) in [
        (
            "redis: {maxmemory_policy: lru}",
            ["redis.maxmemory_policy", "allkeys-lru"],
        ),
        ("redis: {memory_mib: 4G}", ["redis.memory_mib", "`4Gi`"]),
        ("redis: {memory_mib: 4}", ["redis.memory_mib", "`1Gi`"]),
        ("redis: {disk: {size: 10}}", ["redis.disk.size", "200Gi"]),
        ("namespace:\u{a0}a\nrouters: 1", ["yaml:2", "non-breaking"]),
        ("redis: true", ["`true`", "a section"]),
        ("applications: a/b", ["applications", "a list"]),
        ("renew_certificates: maybe", ["`maybe`", "`true` or `false`"]),
        ("routers: 1\nrouters: 2", ["yaml:2", "set twice"]),
        ("redis:\n\tnodes: 6", ["yaml:2", "not tabs"]),
        ("image: \u{201c}a:1\u{201d}", ["image", "typographic quote"]),
    ] {
        let (code, _, err) = manifests(dir.path(), yaml);
        assert_reports((code, err), 2, &words);
    }
}

#[test]
fn a_chosen_redis_password_stays_one_argument() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("secrets")).unwrap();
    fs::write(dir.path().join("secrets/redis"), "two \"words\"\n").unwrap();
    assert_eq!(manifests(dir.path(), "redis: {}").0, 0);
    let login = fs::read_to_string(dir.path().join("secrets/redis-login.conf")).unwrap();
    assert!(login.starts_with(r#"requirepass "two \"words\"""#), "{login}");
}

#[test]
fn check_config_finds_ignored_and_unusable_settings() {
    let dir = tempfile::tempdir().unwrap();
    let redis = "{nodes: ['127.0.0.1:1'], password_file: /nowhere}";
    for (verb, yaml, words) in [
        ("route", String::new(), ["yaml:1", "no settings"]),
        ("route", format!("{ROUTER}redis:\n"), ["yaml:12: redis", "no value"]),
        (
            "route",
            format!("{ROUTER}redis: {redis}"),
            ["redis.password_file", "/nowhere"],
        ),
        (
            "supervise",
            format!("{SUPERVISOR}redis: {{cache: {redis}}}"),
            ["redis.cache.password_file", "/nowhere"],
        ),
        (
            "route",
            format!("{ROUTER}client_tls: {{cert: /a, key: /b}}"),
            ["client_tls.cert", "client_tls.key"],
        ),
        (
            "route",
            format!("{ROUTER}listen: {{rw: 3306}}"),
            ["listen.rw", "`127.0.0.1:3306`"],
        ),
        (
            "agent",
            AGENT.replace("address: ", "address: https://"),
            ["yaml:4: supervisors[0].address", "host:port"],
        ),
        (
            "agent",
            AGENT.replace("server:", "server:\n  include: /nowhere"),
            ["yaml:10: server.include", "/nowhere"],
        ),
    ] {
        assert_reports(check(dir.path(), verb, &yaml), 2, &words);
    }
}

#[test]
fn check_config_reads_password_files_without_quoting_them() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(check(dir.path(), "agent", AGENT).0, 0);
    let file = dir.path().join("secrets/app");
    for (content, cause) in [
        ("\u{feff}hunter2hunter2", "byte order mark"),
        ("hunter2hunter2 \n", "spaces"),
        ("# app\nhunter2hunter2", "several lines"),
        ("hunter2", "8 to 128"),
        ("\n", "empty"),
    ] {
        fs::write(&file, content).unwrap();
        let result = check(dir.path(), "agent", AGENT);
        assert!(!result.1.contains("hunter2"), "{}", result.1);
        assert_reports(result, 2, &["secrets_dir", "secrets/app", cause]);
    }
    fs::remove_file(&file).unwrap();
    assert_reports(check(dir.path(), "agent", AGENT), 2, &["cannot read", "secrets/app"]);
}

#[test]
fn a_router_starts_on_localhost_and_warns_of_settings_that_releases_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let [rw, ro, supervisor] = [(); 3].map(|()| quorate_testkit::free_port().unwrap());
    let yaml = format!("{ROUTER}  hold_wait_ms: 20s\nlisten:\n  rw: localhost:{rw}\n  ro: localhost:{ro}\nredis:\n");
    let yaml = yaml.replace(":7001", &format!(":{supervisor}"));
    assert_reports(check(dir.path(), "route", &yaml), 2, &["redis: has no value"]);
    // The warning has this name as a field, and must still be one line.
    fs::rename(dir.path().join("config.yaml"), dir.path().join("a\nb")).unwrap();
    let mut command = Command::new(program());
    command.args(["route", "--exit-with-parent", "--log", "warn", "--config", "a\nb"]);
    let mut router = command.current_dir(dir.path()).stderr(Stdio::piped()).spawn().unwrap();
    let listens = (0..1500).any(|_| {
        std::thread::sleep(std::time::Duration::from_millis(20));
        std::net::TcpStream::connect(("127.0.0.1", rw)).is_ok()
    });
    router.kill().unwrap();
    router.wait().unwrap();
    let log: Vec<String> = BufReader::new(router.stderr.take().unwrap())
        .lines()
        .map(Result::unwrap)
        .collect();
    assert!(listens, "{log:?}");
    assert!(
        log[0].contains("redis: has no value") && log[0].contains("a\\nb"),
        "{log:?}"
    );
}

/// These need MariaDB.
mod servers {
    use super::*;

    #[test]
    fn check_config_names_include_conflicts() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("my.cnf");
        let server = format!(
            "server:\n  include: {}\n  sizes: {{connections_max: 500}}",
            file.display()
        );
        let checked = |options: &str| {
            fs::write(&file, options).unwrap();
            check(dir.path(), "agent", &AGENT.replace("server:", &server))
        };
        for (options, code, cause) in [
            (
                "[mysqld]\nmax-connections=2000",
                0,
                "server.sizes.connections_max is 500",
            ),
            ("[mysqld]\ninnodb_buffer_pool_size=900T", 0, "memory limit"),
            ("[server]\nbinlog-ignore-db=app", 0, "a failover loses"),
            ("[server]\nsync_binlog=0", 0, "a power cut"),
            ("[mariadb]\nskip-log-bin", 0, "`log_bin = OFF` is ignored"),
            ("[mysqld]\ndatadir=/var/lib/mysql", 0, "the agent manages"),
            ("[mysql]\nmax_connections=2000", 0, "no options for this server"),
            ("max_connections=2000", 2, "begins with a group"),
            ("\u{feff}[mysqld]\nmax_connections=2000", 2, "byte order mark"),
        ] {
            assert_reports(checked(options), code, &["server.include", cause]);
        }
        let (code, err) =
            checked("[mysqld]\nlog-bin\nbinlog_format=row\nskip-name-resolve\nmax_connections=500\nwait_timeout=9");
        assert!(code == 0 && !err.contains("warning"), "{err}");
    }

    #[test]
    fn a_reason_cannot_forge_a_line_or_drive_the_terminal() {
        let lab = Lab::new();
        let (code, _, err) = lab.lab(&["up", "--detach"]);
        assert_eq!(code, 0, "{err}");
        let path = lab.path();
        let cli = |args: &[&str]| run(&[&["--lab", text(&path)], args].concat());
        let why = "점검\nFORGED\r\u{1b}[2J\u{9b}2J\u{202e}";
        assert_eq!(cli(&["pause", "--why", why]).0, 0);
        let events = cli(&["events"]).1;
        assert!(events.contains(r"점검\nFORGED\r\u{1b}[2J"), "{events:?}");
        let json = cli(&["events", "--json"]).1;
        let decoded = serde_json::from_str::<Value>(&json).unwrap().to_string();
        assert!(decoded.contains(json!(why).to_string().trim_matches('"')), "{json}");
        let verbs = ["status", "doctor", "explain"].map(|verb| cli(&[verb]).1);
        let logs = ["s1", "s2", "s3"].map(|id| fs::read_to_string(path.join(format!("log/{id}.log"))).unwrap());
        for output in verbs.into_iter().chain(logs).chain([events, json]) {
            let has_controls = output.contains(['\r', '\u{1b}', '\u{9b}', '\u{202e}']);
            assert!(!has_controls && !output.contains("\nFORGED"), "{output:?}");
        }
    }
}
