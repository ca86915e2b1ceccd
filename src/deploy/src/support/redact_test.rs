//! Each input has `4711` where a secret or a row's value would be.

use super::redact::Redactor;
use super::source::Format;

#[track_caller]
fn assert_redacted(format: Format, inputs: &[(String, &str)]) {
    let redactor = Redactor::new(["known'4711".to_owned(), "4711known".to_owned()].into()).unwrap();
    for (input, kept) in inputs {
        let output = redactor.file(format, input).unwrap();
        assert!(
            !output.contains("4711") && output.contains(kept),
            "{input} became {output}"
        );
    }
}

#[test]
fn a_message_keeps_its_cause_and_loses_its_values_in_every_format() {
    let messages = [
        ("Duplicate entry 'O'Brien 4711' for key 'PRIMARY'", "Duplicate entry"),
        (
            "the server's applier stopped. Query: do f(4711)",
            "the server's applier stopped",
        ),
        ("m2 alone carried out 0-12-7: call p(4711)", "0-12-7"),
        (
            "waits for a lock with `update `t` set `a`=4711`: connection 5",
            "waits for a lock",
        ),
        ("waits for a lock with `do`f`(4711)`: connection 5", "waits for a lock"),
        ("failed: insert ignore into t values (4711)", "failed"),
        ("cannot back up \"a/4711\" in bucket b", "cannot back up"),
        ("read /buckets/b/4711: EOF", "/buckets/b/"),
        (
            "Record in index `i` was not found: TUPLE (2 fields): {[4]4711}",
            "index i was not found",
        ),
        ("Error 'first line\n4711\n{\"level\": \"INFO\", \"a\": 4711}'", "Error"),
        (
            "run `quorate doctor` with 4711known or known'4711 again",
            "quorate doctor with [removed] or [removed] again",
        ),
        ("dial https://me:4711@host/a and me:4711@tcp(db)", "https://host/a"),
        (
            "Event Scheduler: [app@localhost][app.e] customer 4711",
            "Event Scheduler",
        ),
        ("GET /b?X-Amz-Signature=4711", "GET /b"),
    ];
    let record = |text| {
        serde_json::json!({"level": "WARN", "target": "quorate_agent", "error": text, "statement": 4711}).to_string()
    };
    assert_redacted(Format::Json, &messages.map(|(text, kept)| (record(text), kept)));
    assert_redacted(Format::Log, &messages.map(|(text, kept)| (record(text), kept)));
    assert_redacted(
        Format::Log,
        &messages.map(|(text, kept)| {
            (
                format!("2027-01-02T10:00:00.1Z  WARN quorate_agent: no why={text:?}"),
                kept,
            )
        }),
    );
    for prefix in [
        "2027-01-02  9:00:00 5 [ERROR]",
        "7:M 02 Jan 2027 10:00:00.123 # MASTER <->",
        "E0102 10:00:00.123456 a.go:7",
    ] {
        let records = messages.map(|(text, _)| (format!("{prefix} Disk full: {text}"), "Disk full"));
        assert_redacted(Format::Log, &records);
        assert_redacted(Format::ServerLog, &records);
    }
}

#[test]
fn configuration_keeps_its_settings_and_loses_passwords_and_comments() {
    let yaml = [
        "pool: {env: {A: 4711}, args: [--a=4711]}",
        "output: {header: 4711}",
        "settings: {requirepass: 4711, masterauth: '4711', 'user a': 'on >4711'}",
        "password: 4711 # 4711",
    ];
    assert_redacted(
        Format::Yaml,
        &yaml.map(|it| (format!("password_file: /etc/a\n{it}"), "password_file: /etc/a")),
    );
    let text = [
        "requirepass 4711",
        "user a on >4711",
        "password = 4711",
        "# 4711",
        "Environment=A=4711",
        "tls-key-file-pass 4711",
    ];
    assert_redacted(
        Format::Text,
        &text.map(|it| (format!("{it}\nmaxmemory 1gb"), "maxmemory 1gb")),
    );
    assert_redacted(
        Format::Metrics,
        &[(
            "own{a=\"4711\"} 1\nnv_count{model=\"m\"} 2".to_owned(),
            "nv_count{model=\"m\"} 2",
        )],
    );
}

#[test]
fn a_scripts_log_line_is_dropped_and_a_backtrace_is_kept() {
    let frame = "/usr/sbin/mariadbd(handle_fatal_signal+0x1a3)[0x55d0c0]";
    assert_redacted(
        Format::Log,
        &[(format!("7:M 02 Jan 2027 10:00:00.123 # value 4711\n{frame}"), frame)],
    );
}

/// Lines of a value that look like every kind of record.
const IMITATIONS: [&str; 16] = [
    "2027-01-03 01:00:00 5 [ERROR] ZQX4711' for key 'PRIMARY'",
    "2027-01-03 01:00:00 4711 [Note] InnoDB: 4711 Disk full errno: 4711",
    "2027-01-03T01:00:00.000000Z  INFO app: 4711",
    "2027-01-03T01:00:00.000000Z  WARN quorate_4711: linked a=4711",
    r#"{"timestamp": "2027-01-03T01:00:00Z", "level": "INFO", "target": "quorate", "message": "linked 4711", "4711": 4711}"#,
    r#"{"timestamp": "4711", "level": "INFO", "target": "quorate", "message": "linked"}"#,
    "4711:M 02 Jan 2027 10:00:00.123 # MASTER <-> REPLICA sync 4711",
    "7:M 02 Jan 2027 4711 # Ready to accept connections",
    "E0102 10:00:00.123456 a4711.go:7 rpc error 4711",
    "E0102 10:00:00.123456 master.go:7 4711",
    "/4711/mariadbd(a4711+0x1)[0x2]",
    "redis-server 4711(+0x1)[0x2]",
    "quorate-4711.service: Main process exited 4711",
    "error: 4711\n  because: Disk full 4711\n  hint: 4711",
    "ERROR 4711 (23000): 4711",
    "thread 4711 panicked at 4711",
];

#[test]
fn a_value_whose_lines_imitate_records_does_not_leak() {
    for (start, kept) in [
        (
            "2027-01-03  1:00:00 5 [ERROR] Slave SQL: Duplicate entry 'a",
            "Duplicate entry",
        ),
        (
            "2027-01-03  1:00:00 5 [ERROR] Event Scheduler: [app@localhost][app.e] a",
            "Event Scheduler",
        ),
        (
            "7:M 02 Jan 2027 10:00:00.123 # Ready to accept connections",
            "Ready to accept",
        ),
        ("E0102 10:00:00.123456 filer_server.go:7 a", "filer_server.go:7"),
        ("error: Duplicate entry 'a", "Duplicate entry"),
        ("error: Disk full: ERROR 1644 (45000): 4711", "Disk full"),
    ] {
        let logs = IMITATIONS.map(|it| (format!("{start}\n{it}"), kept));
        assert_redacted(Format::ServerLog, &logs);
        assert_redacted(Format::Log, &logs);
    }
}

#[test]
fn a_servers_log_may_begin_inside_a_value() {
    let record = "2027-01-03  1:00:00 0 [Note] Starting MariaDB";
    assert_redacted(
        Format::ServerLog,
        &IMITATIONS.map(|it| (format!("{it}\n{record}"), "Starting MariaDB")),
    );
}

#[test]
fn a_servers_record_keeps_its_time_level_known_phrases_and_error_number() {
    let log = "2027-01-03  1:00:00 9 [ERROR] Error reading packet from server: a b (server_errno=2013)\n\
               2027-01-03  1:00:01 9 [ERROR] an unknown message\n\
               7:S 02 Jan 2027 10:00:00.123 * Cluster state changed: ok\n\
               2027-01-03T01:00:02.000001Z  WARN quorate_agent::redis: the server is loading its AOF node=c1\n";
    let kept = "2027-01-03 1:00:00 [ERROR] Error reading packet from server [removed] server_errno=2013\n\
                S 02 Jan 2027 10:00:00.123 * Cluster state changed: ok\n\
                2027-01-03T01:00:02.000001Z WARN [removed] the server is loading its AOF [removed]\n";
    let redactor = Redactor::new([].into()).unwrap();
    assert_eq!(redactor.file(Format::ServerLog, log).unwrap(), kept);
}

#[test]
fn the_output_of_a_redis_or_seaweedfs_agent_is_a_servers_log() {
    for (command, format) in [
        ("/usr/bin/quorate redis serve -- redis-server", Format::ServerLog),
        ("quorate storage serve -- weed", Format::ServerLog),
        ("quorate backup serve", Format::Log),
        ("quorate redis create", Format::Log),
    ] {
        assert_eq!(
            Format::of_output(&Vec::from_iter(command.split(' '))),
            format,
            "{command}"
        );
    }
}

#[test]
fn the_url_of_a_webhook_is_a_secret() {
    let config = "notify: {webhook: {url: 'https://chat.example/hooks/4711'}, smtp: {server: 'mail:25'}}";
    assert_redacted(Format::Yaml, &[(config.to_owned(), "mail:25")]);
}
