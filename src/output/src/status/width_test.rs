//! The status fits 100 columns and loses no text.

use serde_json::{Value, json};

use super::{Detail, print_tier};
use crate::console::Printable as _;
use crate::{ColorChoice, Console, Page};

/// A status of all three engines, as a release has recorded it.
const RECORDED: &str = include_str!("../../../app/tests/releases/a4689aa4/raft-log/status.json");

fn printed(status: Value) -> String {
    let mut page = Page::new(Console::new(ColorChoice::Never, false));
    print_tier(&mut page, &serde_json::from_value(status).unwrap(), Detail::Servers);
    let text = page.printable();
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    text
}

#[test]
fn a_recorded_status_fits_100_columns() {
    printed(serde_json::from_str(RECORDED).unwrap());
}

#[test]
fn long_findings_notes_and_names_are_wrapped_whole() {
    let prose = "the disk of this server is nearly full; ".repeat(8) + "free some space";
    let name = "§".repeat(150);
    let findings = json!([{
        "code": "x", "severity": "critical", "problem": prose, "lost_guarantee": "", "remedy": prose, "repair": prose,
    }]);
    let mut status: Value = serde_json::from_str(RECORDED).unwrap();
    status["backup"] = json!({
        "worker": "b1", "connected": true, "repository": name, "encrypted": false, "restoring": false,
        "clusters": [], "findings": findings,
    });
    status["inference"] = json!({
        "state": "critical", "summary": prose, "routers": 1, "findings": findings,
        "pods": [{"name": "t1", "address": "", "state": "down", "models": {&name: 1}}],
    });
    for (field, value) in [
        ("/overview/summary", json!(prose)),
        ("/overview/supervisors/0/api", json!(name)),
        ("/clusters/0/alarms", json!([prose])),
        ("/clusters/0/nodes/0/note", json!(prose)),
        ("/clusters/0/nodes/0/gtid", json!(name)),
        ("/redis/0/members/0/detail", json!(prose)),
        ("/redis/0/shards/0/slots", json!(name)),
        ("/redis/0/troubles", findings.clone()),
        ("/seaweedfs/0/troubles", findings),
    ] {
        *status.pointer_mut(field).unwrap() = value;
    }
    let text = printed(status);
    assert_eq!(text.replace("\n  ", " ").matches(&prose).count(), 13, "{text}");
    assert_eq!(text.matches('§').count(), 5 * 150, "{text}");
}

/// The recorded status, with one server of each kind on `host`.
fn printed_with_host(host: &str) -> String {
    let mut status: Value = serde_json::from_str(RECORDED).unwrap();
    status["backup"] = json!({"worker": "b1", "connected": true, "repository": "/backups"});
    status["routers"] = json!([{"id": "r9"}]);
    for server in [
        "/overview/supervisors/0",
        "/clusters/0/nodes/0",
        "/clusters/0/routers/0",
        "/redis/0/members/0",
        "/seaweedfs/0/members/0",
        "/routers/0",
        "/backup",
    ] {
        status.pointer_mut(server).unwrap()["host"] = json!(host);
    }
    printed(status)
}

#[test]
fn a_host_is_a_column_if_it_fits_and_text_otherwise() {
    let short = printed_with_host("db1");
    assert_eq!(short.matches("db1").count(), 7, "{short}");
    assert!(short.contains("│ s1         ┆ db1  ┆"), "{short}");
    assert!(short.contains("│ s2         ┆ -    ┆"), "{short}");

    let long = printed_with_host(&"§".repeat(253));
    assert_eq!(long.matches('§').count(), 7 * 253, "{long}");
    assert!(long.contains("hosts: s1 on") && !long.contains("┆ host"), "{long}");
}
