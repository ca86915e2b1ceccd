//! The status fits 100 columns and loses no text.

use serde_json::{Value, json};

use super::print_tier;
use crate::console::Printable as _;
use crate::{ColorChoice, Console, Page};

/// A status of all three engines, as a release has recorded it.
const RECORDED: &str = include_str!("../../../app/tests/releases/a4689aa4/raft-log/status.json");

fn printed(status: Value) -> String {
    let mut page = Page::new(Console::new(ColorChoice::Never, false));
    print_tier(&mut page, &serde_json::from_value(status).unwrap());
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
