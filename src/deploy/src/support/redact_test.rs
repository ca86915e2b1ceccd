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
        assert_redacted(
            Format::Log,
            &messages.map(|(text, kept)| (format!("{prefix} {text}"), kept)),
        );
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
