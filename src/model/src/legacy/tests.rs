//! The literals in these tests are those of release 419b4bb8. Never update them to match new wording.

use serde_json::{from_value, json, to_value};

use super::{DataMark, REPLICA_STALLED, error_number, is_redis_promotion};
use crate::mariadb::{
    ClusterSpec, Evidence, EvidenceCode, ExitKind, ExitReason, NodeSpec, Phase, Policy, Progress, ReplicationError,
    ServerState, State, StepError, StepErrorKind, StuckCode, StuckReason,
};
use crate::{Cause, Change, Command, Epoch, NodeId, Reply};

fn stuck(code: StuckCode, text: &str) -> Progress {
    Progress::Stuck {
        epoch: Epoch(3),
        why: StuckReason::new(code, text),
    }
}

fn down(code: ExitKind, text: &str) -> ServerState {
    ServerState::Down {
        exit: Some(ExitReason::new(code, text)),
    }
}

fn state(format: u32) -> State {
    State {
        format,
        ..State::default()
    }
}

#[test]
fn the_error_of_a_step_reaches_the_supervisor_also_with_an_unknown_kind() {
    let with = |kind| Progress::Stuck {
        epoch: Epoch(3),
        why: StuckReason {
            step_error: Some(StepError {
                kind,
                number: Some(1227),
            }),
            ..StuckReason::from("refused")
        },
    };
    let mut frame = to_value(with(StepErrorKind::Sql)).unwrap();
    assert_eq!(from_value::<Progress>(frame.clone()).unwrap(), with(StepErrorKind::Sql));
    frame["step_error"]["kind"] = json!("from_a_newer_agent");
    assert_eq!(from_value::<Progress>(frame).unwrap(), with(StepErrorKind::Other));
}

#[test]
fn stuck_reasons_are_exchanged_with_older_peers() {
    for (code, text) in [
        (
            StuckCode::ApplierStopped,
            "somebody stopped its applier, and received transactions wait",
        ),
        (
            StuckCode::LogDamaged,
            "/data/relay.000002 is damaged at offset 4: checksum; rebuild this node",
        ),
        (
            StuckCode::NotPromoted,
            "not ready under epoch 3: the server was restarted",
        ),
        (StuckCode::Other, "the receiving thread does not stop"),
    ] {
        let old = json!({"step": "stuck", "epoch": 3, "why": text});
        assert_eq!(from_value::<Progress>(old).unwrap(), stuck(code, text));
        assert_eq!(to_value(stuck(code, text)).unwrap()["why"], text);

        let reworded = to_value(stuck(code, "reworded")).unwrap();
        assert_eq!(reworded["code"], code.as_str());
        assert_eq!(super::stuck_code(reworded["why"].as_str().unwrap()), code);
        assert_eq!(from_value::<Progress>(reworded).unwrap(), stuck(code, "reworded"));
    }
}

#[test]
fn exit_reasons_are_exchanged_with_older_peers() {
    for (code, text) in [
        (ExitKind::Shutdown, "left with code 0"),
        (
            ExitKind::DataMissing,
            "cannot start mariadbd: its data files are gone: /data",
        ),
        (ExitKind::Other, "killed by signal 9"),
    ] {
        let old = json!({"state": "down", "exit": text});
        assert_eq!(from_value::<ServerState>(old).unwrap(), down(code, text));
        assert_eq!(to_value(down(code, text)).unwrap()["exit"], text);

        let reworded = to_value(down(code, "reworded")).unwrap();
        assert_eq!(super::exit_kind(reworded["exit"].as_str().unwrap()), code);
        assert_eq!(from_value::<ServerState>(reworded).unwrap(), down(code, "reworded"));
    }
    let never_ran = json!({"state": "down", "exit": null});
    assert_eq!(to_value(ServerState::Down { exit: None }).unwrap(), never_ran);
    assert_eq!(
        from_value::<ServerState>(never_ran).unwrap(),
        ServerState::Down { exit: None }
    );
}

#[test]
fn a_code_overrides_the_text_even_if_it_is_unknown() {
    for code in ["other", "from_a_newer_version"] {
        let text = "table rebuild_jobs is locked";
        let frame = json!({"step": "stuck", "epoch": 3, "why": text, "code": code});
        assert_eq!(from_value::<Progress>(frame).unwrap(), stuck(StuckCode::Other, text));
    }
}

#[test]
fn evidence_has_no_new_field_before_format_3() {
    for (code, fact) in [
        (
            EvidenceCode::PrimaryUnreachable,
            "no router can connect to m1 (timed out)",
        ),
        (
            EvidenceCode::CandidateUnreachable,
            "no stream from the candidate m2 at m2:4000 for 4000 ms",
        ),
    ] {
        let old = json!({"source": "m1", "fact": fact});
        assert_eq!(
            to_value(Evidence::new("m1", fact).with_code(code, &state(2))).unwrap(),
            old
        );
        assert_eq!(from_value::<Evidence>(old).unwrap().code(), Some(code));
        for format in [2, 3] {
            let stored = to_value(Evidence::new("m1", "reworded").with_code(code, &state(format))).unwrap();
            assert_eq!(stored.get("code").is_some(), format == 3);
            assert_eq!(from_value::<Evidence>(stored).unwrap().code(), Some(code));
        }
    }
}

/// Applies a change in an open epoch, and returns the node of its event and whether that is a warning.
fn event(state: &mut State, change: &Change) -> (Option<NodeId>, bool) {
    let index = state.index + 1;
    let command = json!({"key": index.to_string(), "at": 0, "by": "test", "change": change});
    state.phase = Phase::Open;
    assert_eq!(
        state.apply(index, &from_value::<Command>(command).unwrap()),
        Reply::Applied { index }
    );
    let entry = state.event_log.back().unwrap();
    assert_eq!(to_value(entry).unwrap().get("detail").is_some(), state.format >= 3);
    (entry.node(), entry.is_warning())
}

#[test]
fn epoch_events_have_the_same_severity_in_both_formats() {
    for mut state in [state(2), state(3)] {
        let switchover = Cause::Switchover {
            target: None,
            why: "test".to_owned(),
        };
        for (cause, warning) in [
            (Cause::Bootstrap, false),
            (switchover, false),
            (Cause::PrimaryDown, true),
        ] {
            let begin = Change::Begin {
                epoch: state.epoch.next(),
                cause,
                evidence: Vec::new(),
            };
            assert_eq!(event(&mut state, &begin), (None, warning));
        }
        for on in [false, true] {
            let protection = Change::Protection {
                epoch: state.epoch,
                on,
                evidence: Vec::new(),
            };
            assert_eq!(event(&mut state, &protection), (None, !on));
        }
        assert!(to_value(&state).unwrap().get("maintenance").is_none());
    }
}

#[test]
fn rebuild_events_name_their_node_in_both_formats() {
    for mut state in [state(2), state(3)] {
        let node = NodeSpec {
            door: "m1:4000".to_owned(),
            priority: 100,
        };
        state.spec = Some(ClusterSpec {
            cluster: "lab".into(),
            name: "lab".to_owned(),
            nodes: [(NodeId::new("m1"), node)].into(),
            policy: Policy::default(),
        });
        let mut apply = |kind: &str| {
            let change = json!({"type": kind, "node": "m1", "incarnation": "a", "server_id": 1, "why": "test"});
            event(&mut state, &from_value::<Change>(change).unwrap())
        };
        assert_eq!(apply("node_registered"), (Some(NodeId::new("m1")), false));
        assert!(apply("rebuild_began").1);
        assert_eq!(apply("rebuild_cancelled"), (Some(NodeId::new("m1")), false));
    }
}

#[test]
fn stored_marks_and_other_literals_are_unchanged() {
    let unlogged = "has commits that its binlog lacks: it could not begin the next file of it";
    let unverified = "may have a commit in its tables that nobody acknowledged: that is being looked at";
    assert_eq!(DataMark::decode(unlogged), Some(DataMark::UnloggedCommits));
    assert_eq!(DataMark::decode(unverified), Some(DataMark::UnverifiedTruncation));
    assert_eq!(DataMark::decode("left out transactions"), None);
    assert_eq!(
        REPLICA_STALLED,
        "this replica does not answer, or its disk takes no writes"
    );
    assert!(is_redis_promotion("c2 leads with epoch 7"));
}

#[test]
fn replication_errors_are_exchanged_with_older_peers() {
    let (error, old) = (
        ReplicationError::new(1062, "Duplicate entry"),
        json!("Duplicate entry (error 1062)"),
    );
    assert_eq!(to_value(&error).unwrap(), old);
    assert_eq!(from_value::<ReplicationError>(old).unwrap(), error);

    let reworded = ReplicationError {
        text: "reworded".to_owned(),
        ..error
    };
    assert_eq!(to_value(reworded).unwrap(), "reworded (error 1062)");

    let without_number = from_value::<ReplicationError>(json!("lost")).unwrap();
    assert_eq!(without_number.number, None);
    assert_eq!(to_value(without_number).unwrap(), "lost");
}

#[test]
fn the_error_number_is_not_taken_from_a_quoted_statement() {
    assert_eq!(
        error_number("Error 'Table 'a.b' doesn't exist' on query 'SELECT 'error 12'' (error 1146)"),
        Some(1146)
    );
    assert_eq!(error_number("Got fatal error 1236: the binlog was purged"), Some(1236));
    assert_eq!(error_number("an error of another kind"), None);
}
