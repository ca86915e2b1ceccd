//! The replies to operators' requests.

use std::time::Duration;

use quorate_model::{Cause, Change, Epoch, NodeId, UnixMillis};

use super::rig::{Rig, proposed};
use crate::mariadb::machine::{Denied, Done, Effect, Event, OperatorRequest, Request};

fn submit(rig: &mut Rig, request: Request) -> Vec<Effect> {
    rig.feed(Event::Request(OperatorRequest {
        id: 1,
        by: "ada".to_owned(),
        request,
    }))
}

fn switchover(to: Option<&str>) -> Request {
    Request::Switchover {
        to: to.map(NodeId::from),
        why: "test".to_owned(),
        epoch: None,
        dry_run: false,
    }
}

fn answers(effects: &[Effect]) -> Vec<&Result<Done, Denied>> {
    let answers = effects.iter().filter_map(|effect| match effect {
        Effect::Answer { answer, .. } => Some(answer),
        _ => None,
    });
    answers.collect()
}

#[test]
fn a_switchover_begins_an_epoch_in_the_operators_name() {
    let mut rig = Rig::leading();
    let effects = submit(&mut rig, switchover(Some("m3")));
    let command = proposed(&effects)[0].clone();
    assert_eq!(command.by, "ada");
    assert!(
        matches!(&command.change, Change::Begin { epoch: Epoch(2), cause: Cause::Switchover { target: Some(to), .. }, .. }
        if to.as_str() == "m3")
    );
    let effects = rig.commit(&command);
    assert!(
        matches!(answers(&effects)[0], Ok(Done::Committed { epoch: Epoch(2), .. })),
        "{effects:?}"
    );
}

#[test]
fn a_dry_run_changes_nothing() {
    let mut rig = Rig::leading();
    let request = Request::Switchover {
        to: None,
        why: "look".to_owned(),
        epoch: Some(Epoch(1)),
        dry_run: true,
    };
    let effects = submit(&mut rig, request);
    assert!(proposed(&effects).is_empty());
    assert!(
        matches!(answers(&effects)[0], Ok(Done::Preview(preview)) if preview.from.as_str() == "m1"),
        "{effects:?}"
    );
}

#[test]
fn impossible_requests_are_denied_with_a_reason() {
    let mut rig = Rig::leading();
    let stale = Request::Switchover {
        to: None,
        why: "x".to_owned(),
        epoch: Some(Epoch(7)),
        dry_run: false,
    };
    assert_eq!(
        answers(&submit(&mut rig, stale)),
        [&Err(Denied::StaleEpoch { current: Epoch(1) })]
    );
    let unknown = Denied::UnknownNode { node: "m9".into() };
    assert_eq!(answers(&submit(&mut rig, switchover(Some("m9")))), [&Err(unknown)]);
    let itself = submit(&mut rig, switchover(Some("m1")));
    assert!(
        matches!(answers(&itself)[0], Err(Denied::PreconditionFailed { why, .. }) if why.contains("already")),
        "{itself:?}"
    );
}

#[test]
fn only_a_leader_with_a_quorum_answers() {
    let mut rig = Rig::following();
    let pause = Request::Pause {
        why: "x".to_owned(),
        duration: None,
    };
    assert_eq!(answers(&submit(&mut rig, pause.clone())), [&Err(Denied::NotLeader)]);
    rig.feed(Event::Leadership { leading: true, term: 5 });
    assert_eq!(answers(&submit(&mut rig, pause)), [&Err(Denied::NoQuorum)]);
}

#[test]
fn requests_are_queued_with_a_limit() {
    let mut rig = Rig::leading();
    let note = |number: u64| Request::Note {
        what: number.to_string(),
        why: "x".to_owned(),
    };
    let first = proposed(&submit(&mut rig, note(0)))[0].clone();
    for number in 1..=16 {
        assert!(submit(&mut rig, note(number)).is_empty());
    }
    assert_eq!(answers(&submit(&mut rig, note(17))), [&Err(Denied::Busy)]);
    let effects = rig.commit(&first);
    assert!(
        matches!(&proposed(&effects)[0].change, Change::Noted { what, .. } if what == "1"),
        "{effects:?}"
    );
}

#[test]
fn a_failover_outranks_queued_requests() {
    let mut rig = Rig::leading();
    let note = |number: u64| Request::Note {
        what: number.to_string(),
        why: "x".to_owned(),
    };
    let first = proposed(&submit(&mut rig, note(0)))[0].clone();
    submit(&mut rig, note(1));
    let dead = rig.dead("m1");
    assert!(proposed(&rig.report(dead)).is_empty(), "the first is still under way");
    let effects = rig.commit(&first);
    assert!(
        matches!(proposed(&effects)[0].change, Change::Begin { .. }),
        "{effects:?}"
    );
}

fn rebuild(node: &str, from: Option<&str>, dry_run: bool) -> Request {
    Request::Rebuild {
        node: node.into(),
        from: from.map(NodeId::from),
        unprotected: false,
        accept_loss: false,
        why: "new disk".to_owned(),
        dry_run,
    }
}

#[test]
fn a_rebuild_is_committed_in_the_operators_name_and_repeating_it_changes_nothing() {
    let mut rig = Rig::leading();
    let effects = submit(&mut rig, rebuild("m3", None, true));
    assert!(proposed(&effects).is_empty());
    assert!(
        matches!(answers(&effects)[0], Ok(Done::RebuildPreview(preview)) if preview.from.as_str() == "m2" && preview.bytes.is_none()),
        "{effects:?}"
    );
    let effects = submit(&mut rig, rebuild("m3", Some("m1"), false));
    let command = proposed(&effects)[0].clone();
    assert_eq!(command.by, "ada");
    let effects = rig.commit(&command);
    assert!(
        matches!(answers(&effects)[0], Ok(Done::Committed { .. })),
        "{effects:?}"
    );
    let agreed = rig.state.rebuilds[&NodeId::from("m3")].clone();
    assert_eq!((agreed.source, agreed.by.as_str()), (Some("m1".into()), "ada"));

    let mut again = command.clone();
    again.key = "again".into();
    let reply = rig.state.apply(rig.state.index + 1, &again);
    assert!(matches!(reply, quorate_model::Reply::Refused { .. }), "{reply:?}");
    assert_eq!(rig.state.rebuilds[&NodeId::from("m3")].operation, command.key);

    let cancel = Request::CancelRebuild {
        node: "m3".into(),
        why: "wrong one".to_owned(),
    };
    let refused = submit(&mut Rig::leading(), cancel.clone());
    assert!(
        matches!(answers(&refused)[0], Err(Denied::PreconditionFailed { why, .. }) if why.contains("not being rebuilt")),
        "{refused:?}"
    );
    let effects = submit(&mut rig, cancel);
    assert!(
        matches!(&proposed(&effects)[0].change, Change::RebuildCancelled { node, .. } if node.as_str() == "m3"),
        "{effects:?}"
    );
}

#[test]
fn an_impossible_rebuild_is_denied_with_a_reason() {
    let mut rig = Rig::leading();
    let primary = submit(&mut rig, rebuild("m1", None, false));
    assert!(
        matches!(answers(&primary)[0], Err(Denied::PreconditionFailed { hint, .. }) if hint.contains("switchover")),
        "{primary:?}"
    );
    let unknown = Denied::UnknownNode { node: "m9".into() };
    for request in [rebuild("m9", None, true), rebuild("m2", Some("m9"), false)] {
        assert_eq!(answers(&submit(&mut rig, request)), [&Err(unknown.clone())]);
    }
}

#[test]
fn a_timed_pause_is_ended_in_the_name_of_its_requester() {
    let mut rig = Rig::leading();
    rig.feed(Event::Tick {
        unix: UnixMillis(1_000_000),
    });
    let operator_request = OperatorRequest {
        id: 1,
        by: "ann".to_owned(),
        request: Request::Pause {
            why: "x".to_owned(),
            duration: Some(Duration::from_secs(60)),
        },
    };
    let effects = rig.feed(Event::Request(operator_request));
    let pause = proposed(&effects)[0].clone();
    assert!(
        matches!(pause.change, Change::Paused { until: Some(UnixMillis(until)), .. } if until == 1_060_000),
        "{pause:?}"
    );
    rig.commit(&pause);
    let early = rig.feed(Event::Tick {
        unix: UnixMillis(1_059_999),
    });
    assert!(proposed(&early).is_empty());
    let end = rig.feed(Event::Tick {
        unix: UnixMillis(1_060_000),
    });
    let end = proposed(&end)[0].clone();
    assert!(matches!(end.change, Change::Resumed { .. }), "{end:?}");
    assert_eq!(end.by, "ann");
}

#[test]
fn a_cluster_whose_agents_are_silent_is_not_removed_while_it_has_clients() {
    for (connections, removed) in [(1, false), (0, true)] {
        let mut rig = Rig::leading();
        rig.machine.observed.agents.clear();
        rig.state.routers = quorate_model::mariadb::Admission::Any;
        rig.applied();
        rig.feed(Event::RouterReport(quorate_model::mariadb::RouterReport {
            router: "r1".into(),
            confirmed: rig.state.epoch,
            index: 0,
            connections,
            held_connections: 0,
            unreachable: [].into(),
            disk_fault: None,
            login_fault: None,
            reachable_alternatives: None,
        }));
        let effects = submit(&mut rig, Request::Remove { why: "test".to_owned() });
        assert_eq!(
            proposed(&effects)
                .iter()
                .any(|it| matches!(it.change, Change::Removed { .. })),
            removed
        );
    }
}
