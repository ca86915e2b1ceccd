//! Replication of ACL users between agents.

use proptest::prelude::*;
use quorate_model::UnixMillis;
use quorate_planner::redis::{AclState, UserRules};

#[derive(Clone, Default)]
struct Node {
    server: UserRules,
    agent: AclState,
}

fn set(users: &mut UserRules, name: &str, rules: Option<String>) {
    users.remove(name);
    users.extend(rules.map(|rules| (name.to_owned(), rules)));
}

impl Node {
    fn restarted(&self) -> Self {
        let mut node = Self {
            server: UserRules::new(),
            agent: AclState::new(self.agent.changes().clone(), |_| None),
        };
        node.poll(0);
        node
    }

    fn poll(&mut self, now: u64) {
        self.agent.observe(self.server.clone(), UnixMillis(now));
        for (name, rules) in self.agent.pending() {
            set(&mut self.server, &name, rules.clone());
            self.agent.applied(&name, rules);
        }
    }

    fn pull(&mut self, other: &Self) {
        self.agent.merge(&other.agent.versions(), &other.server);
        self.poll(0);
    }

    fn with_shop(rules: &str, now: u64) -> Self {
        let mut node = Self::default().restarted();
        set(&mut node.server, "shop", Some(rules.to_owned()));
        node.poll(now);
        node
    }
}

proptest! {
    #[test]
    fn all_nodes_converge_on_the_latest_change_of_each_user(events in prop::collection::vec((0..4, 0..3_usize, 0..3_usize), 0..40)) {
        let (mut nodes, mut expected) = (vec![Node::default().restarted(); 3], UserRules::new());
        for (now, (kind, node, other)) in (1..).zip(events) {
            let (peer, name) = (nodes[other].clone(), other.to_string());
            let node = &mut nodes[node];
            match kind {
                0 => *node = node.restarted(),
                1 => node.pull(&peer),
                _ => {
                    let rules = (kind == 2 || !node.server.contains_key(&name)).then(|| format!("rules {now}"));
                    set(&mut node.server, &name, rules.clone());
                    set(&mut expected, &name, rules);
                    node.poll(now);
                }
            }
        }
        for mut node in nodes.clone() {
            nodes.iter().for_each(|peer| node.pull(peer));
            prop_assert_eq!(&node.restarted().server, &expected);
        }
    }
}

#[test]
fn a_change_wins_over_what_it_replaces_despite_a_slow_clock() {
    let mut fast = Node::with_shop("on", 9000);
    let mut slow = fast.clone();
    slow.server.clear();
    slow.poll(5);
    fast.pull(&slow);
    assert!(fast.server.is_empty());
}

#[test]
fn neither_a_joining_server_nor_a_rejected_change_overrides_the_cluster() {
    let (mut member, mut joining) = (Node::with_shop("on", 1), Node::with_shop("off", 2));
    let mut rejecting = Node::default().restarted();
    rejecting.agent.merge(&joining.agent.versions(), &joining.server);
    joining.agent.keep_local();
    member.pull(&joining);
    member.pull(&rejecting);
    assert_eq!(member.server["shop"], "on");
}

#[test]
fn the_order_in_which_redis_7_0_lists_commands_is_no_difference() {
    let users = |rules: &str| UserRules::from([("app".to_owned(), rules.to_owned())]);
    let differs = |own: &str, other: &str| {
        let mut state = AclState::default();
        state.observe(users(own), UnixMillis(1));
        state.differs_from(&users(other))
    };
    assert!(!differs(
        "on resetchannels -@all +command +ping +info +client|list +cluster|nodes",
        "on resetchannels -@all +cluster|nodes +command +info +client|list +ping"
    ));
    assert!(!differs("on (~a -@all +get +set)", "on (~a -@all +set +get)"));
    for (own, other) in [
        ("-@all +get +set", "-@all +get -set"),
        ("-@all +get +set", "-@all +get"),
        ("-@all -get +@read", "-@all +@read -get"),
        ("(~a -@all +get) (~b -@all +set)", "(~a -@all +set) (~b -@all +get)"),
    ] {
        assert!(differs(own, other), "`{own}` and `{other}`");
    }
}
