//! The operator's commands when no supervisor is reachable.

use std::fs;

use crate::{run, text};

#[test]
fn without_a_target_the_remedy_is_named() {
    let (code, _, err) = run(&["status"]);
    assert_eq!(code, 2);
    assert!(err.contains("--lab") && err.contains("QUORATE_API"), "{err}");
}

#[test]
fn an_unreachable_supervisor_has_its_own_exit_code() {
    let dir = tempfile::tempdir().unwrap();
    let pki = dir.path().join("pki");
    assert_eq!(run(&["pki", "init", text(&pki), "--cluster", "test"]).0, 0);
    let token = dir.path().join("token");
    fs::write(&token, "secret").unwrap();
    let ca = pki.join("ca.crt");
    let (code, _, err) = run(&[
        "status",
        "--api",
        "https://127.0.0.1:1",
        "--token-file",
        text(&token),
        "--ca",
        text(&ca),
    ]);
    assert_eq!(code, 3, "{err}");
    assert!(err.contains("127.0.0.1:1") && err.contains("hint:"), "{err}");
    let (code, _, err) = run(&[
        "status",
        "--api",
        "https://127.0.0.1:1",
        "--token-file",
        text(&token),
        "--ca",
        text(&token),
    ]);
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("--ca"), "{err}");
}

/// The README's `quorate switchover` has no `--why`, and must not be a usage error during an outage.
#[test]
fn a_change_needs_no_reason_to_be_tried() {
    for verb in ["switchover", "pause", "resume"] {
        let (code, _, err) = run(&[verb]);
        assert_eq!(code, 2);
        assert!(err.contains("--lab") && !err.contains("--why"), "{verb}: {err}");
    }
}

#[test]
fn a_rebuild_needs_a_node_and_cancel_excludes_other_options() {
    for (args, word) in [
        (&["rebuild"][..], "<NODE>"),
        (&["rebuild", "m1", "--cancel", "--dry-run"], "cannot be used with"),
        (&["rebuild", "m1", "--cancel", "--from", "m2"], "cannot be used with"),
        (&["rebuild", "m1"], "--lab"),
    ] {
        let (code, _, err) = run(args);
        assert_eq!(code, 2, "{args:?}: {err}");
        assert!(err.contains(word), "{args:?}: {err}");
    }
}
