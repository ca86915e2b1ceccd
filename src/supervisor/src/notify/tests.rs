//! Which messages a series of statuses causes.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::records::Announced;
use quorate_api::rest::Health;
use quorate_model::Moment;
use serde_json::{Value, json};

use super::message::Kind;
use super::*;
use crate::site::tests::{described, healthy, with, without};

/// A supervisor that has sent its daily message at second 0.
#[derive(Default)]
struct Sender {
    notifier: Notifier,
    announced: Announced,
    second: u64,
    is_planned: bool,
}

impl Sender {
    fn sees(&mut self, seconds: u64, status: &Value) -> Vec<Message> {
        let status = described(status.clone());
        let unplanned = BTreeSet::from_iter((!self.is_planned).then(|| "main".to_owned()));
        let messages = (0..seconds).filter_map(|_| {
            self.second += 1;
            let input = Input {
                site: "main",
                status: &status,
                unplanned: &unplanned,
                now: Moment::ZERO.after(Duration::from_secs(self.second)),
                unix_ms: self.second * 1000,
            };
            self.notifier.observe(&input, &mut self.announced)
        });
        messages.collect()
    }

    fn kinds(&mut self, seconds: u64, status: &Value) -> Vec<Kind> {
        self.sees(seconds, status).iter().map(|it| it.kind).collect()
    }
}

fn failed_over(status: Value) -> Value {
    with(status, "/clusters/0/primary", json!("m2"))
}

fn as_follower(status: Value) -> Value {
    with(status, "/from_leader", json!(false))
}

#[test]
fn a_dead_host_is_one_message_although_it_had_the_leader() {
    let (mut sender, dead) = (
        Sender::default(),
        with(without(healthy(), "db1"), "/answered_by", json!("s2")),
    );
    assert_eq!(sender.kinds(60, &as_follower(healthy())), []);
    assert_eq!(
        sender.kinds(2, &as_follower(with(dead.clone(), "/clusters/0/quorum", json!(false)))),
        []
    );
    let dead = with(failed_over(dead), "/clusters/0/nodes/0/role", json!("none"));
    let messages = sender.sees(20, &with(dead.clone(), "/seaweedfs/0/volumes", Value::Null));
    assert_eq!(messages.len(), 1);
    let text = messages[0].text();
    let expected = "[Quorate main] UNAVAILABLE: S3 requests fail or wait, because db1 is down\n\
                    SQL main failed over from m1 on db1 to m2 on db2\n";
    assert!(text.starts_with(expected), "{text}");
    // A late failover of Redis, and the end of S3's election.
    let dead = with(dead, "/redis/0/shards/0/master", json!("10.0.0.2:2"));
    assert_eq!(sender.kinds(600, &dead), []);

    let mut next_leader = Sender {
        announced: sender.announced,
        ..Sender::default()
    };
    assert_eq!(next_leader.kinds(600, &dead), []);
    assert_eq!(next_leader.kinds(600, &failed_over(healthy())), [Kind::Recovered]);
}

#[test]
fn a_failover_is_sent_but_no_switchover_and_no_short_fault() {
    for (is_planned, expected) in [(false, &[Kind::Failover][..]), (true, &[])] {
        let mut sender = Sender {
            is_planned,
            ..Sender::default()
        };
        sender.kinds(5, &healthy());
        assert_eq!(
            sender.kinds(5, &with(healthy(), "/clusters/0/phase", json!("revoking"))),
            []
        );
        let handed_over = with(failed_over(healthy()), "/redis/0/shards/0/master", json!("10.0.0.2:2"));
        let handed_over = with(handed_over, "/redis/0/shards/0/successor", json!("10.0.0.1:1"));
        assert_eq!(sender.kinds(600, &handed_over), expected);
    }
}

#[test]
fn a_flapping_host_is_one_message_and_a_second_host_is_another() {
    let (mut sender, mut kinds) = (Sender::default(), Vec::new());
    for _ in 0..30 {
        kinds.extend(sender.kinds(5, &without(healthy(), "db2")));
        kinds.extend(sender.kinds(10, &healthy()));
    }
    assert_eq!(kinds, [Kind::Worsened]);
    assert_eq!(sender.kinds(60, &without(healthy(), "db3")), [Kind::Worsened]);
}

#[test]
fn a_switchover_soon_after_a_short_disturbance_is_no_message() {
    let (mut sender, changing) = (
        Sender::default(),
        with(healthy(), "/clusters/0/phase", json!("revoking")),
    );
    for (seconds, status) in [(5, &changing), (15, &healthy()), (1, &changing), (60, &healthy())] {
        assert_eq!(sender.kinds(seconds, status), []);
    }
}

#[test]
fn a_supervisor_without_a_quorum_sends_too() {
    let (mut sender, alone) = (Sender::default(), with(healthy(), "/clusters/0/quorum", json!(false)));
    assert_eq!(sender.kinds(600, &as_follower(alone)), [Kind::QuorumLost]);
    // Its last polls are from the time when it was cut off.
    assert_eq!(sender.kinds(3, &with(healthy(), "/redis/0/served", json!(0))), []);
    let messages = sender.sees(600, &healthy());
    let sent = Vec::from_iter(messages.iter().map(|it| (it.kind, it.state)));
    assert_eq!(sent, [(Kind::QuorumRegained, Health::Healthy)]);
}

#[test]
fn a_healthy_site_sends_one_message_a_day() {
    assert_eq!(Sender::default().kinds(2 * 86_400 + 60, &healthy()), [Kind::Daily; 2]);
}

#[test]
fn quoted_text_stays_text() {
    let message = Message {
        summary: "paused: <!channel> @all [x](y)\r\nBcc: a".to_owned(),
        ..Message::sample("main", "s1", Health::Degraded, 0)
    };
    let (json, subject) = (message.json(), message.subject());
    let text = json["text"].as_str().unwrap();
    assert!(["<", "@all", "](", "\r"].iter().all(|it| !text.contains(it)), "{text}");
    assert_eq!(json["summary"], message.summary);
    assert!(!subject.contains(['\r', '\n']));
}
