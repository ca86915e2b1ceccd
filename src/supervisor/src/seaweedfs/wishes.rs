//! How many copies buckets shall have: what the filers' rules say follows the servers that are there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::chain;
use quorate_model::Moment;
use quorate_model::seaweedfs::{Placement, Policies, Topology};
use quorate_planner::seaweedfs::{Unread, rules};
use quorate_seaweedfs::{Client, Wishes};
use tokio::time::timeout;
use tracing::debug;

/// Wishes change rarely, and others may write rules.
const READ_EVERY: Duration = Duration::from_secs(5);
/// Names are looked up in milliseconds, and volume servers must be watched meanwhile.
const READ_MAX: Duration = Duration::from_secs(1);
/// Reads in a row that fail before it is told.
const FAILURES_MIN: usize = 3;
/// Servers that come and go for less long do not raise anything.
const SETTLED_AFTER: Duration = Duration::from_secs(10);

/// A new leader of the masters has heard of all volume servers by then. Until then it gives out no places anyway.
const HEARD_AFTER: Duration = Duration::from_secs(15);

/// What is known of the wishes.
#[derive(Debug)]
pub(super) struct Keeping {
    wishes: Wishes,
    read: Option<Moment>,
    /// Why the last reads failed.
    failures: Vec<Unread>,
    servers: BTreeSet<String>,
    changed: Moment,
    /// Which master says who is there, and since when.
    leader: (String, Moment),
    /// Buckets whose rules were written since the last read. Their policies may have been removed before that.
    written: BTreeSet<String>,
    /// Those whose policies were: nobody would lower their rules any more.
    orphans: BTreeSet<String>,
}

impl Keeping {
    pub(super) const fn new(now: Moment) -> Self {
        Self {
            wishes: Wishes {
                policies: Policies::new(),
                rules: BTreeMap::new(),
            },
            read: None,
            failures: Vec::new(),
            servers: BTreeSet::new(),
            changed: now,
            leader: (String::new(), now),
            written: BTreeSet::new(),
            orphans: BTreeSet::new(),
        }
    }

    pub(super) const fn policies(&self) -> &Policies {
        &self.wishes.policies
    }

    /// Takes in who is there, and reads the wishes now and then. Without a filer the last ones hold.
    pub(super) async fn refresh(&mut self, client: &Client, topology: &Topology, now: Moment) {
        if !topology.servers.keys().eq(&self.servers) {
            self.servers = topology.servers.keys().cloned().collect();
            self.changed = now;
        }
        if self.leader.0 != topology.leader {
            self.leader = (topology.leader.clone(), now);
        }
        if self.failures.is_empty() && self.read.is_some_and(|read| now.since(read) < READ_EVERY) {
            return;
        }
        self.read = Some(now);
        let failure = match timeout(READ_MAX, client.wishes()).await {
            Ok(Ok(wishes)) => {
                self.orphans.append(&mut self.written);
                self.orphans.retain(|bucket| !wishes.policies.contains_key(bucket));
                self.wishes = wishes;
                self.failures.clear();
                return;
            }
            Ok(Err(error)) if error.is_about_a_file() => Unread::Rules(chain(&error)),
            Ok(Err(error)) => Unread::Names(chain(&error)),
            Err(_) => Unread::Names(format!("no answer within {} s", READ_MAX.as_secs())),
        };
        debug!(?failure, "the wishes for buckets were not read");
        self.failures.truncate(FAILURES_MIN - 1);
        self.failures.insert(0, failure);
    }

    /// Why nothing can be read from the filers, if that lasts.
    pub(super) fn unread(&self) -> Option<&Unread> {
        let lasts = self.failures.len() >= FAILURES_MIN;
        self.failures.first().filter(|_| lasts)
    }

    /// Whether copies may be added: the same servers have been there for a while, and the policies are current.
    pub(super) fn settled(&self, now: Moment) -> bool {
        now.since(self.changed) >= SETTLED_AFTER && self.are_current()
    }

    /// A policy that could not be read again may have been removed meanwhile.
    fn are_current(&self) -> bool {
        self.failures.is_empty() || self.wishes.policies.is_empty()
    }

    /// The rules that must change: down at once, so that writes go on, and up once the servers stay.
    pub(super) fn due(&self, topology: &Topology, now: Moment) -> BTreeMap<String, Option<Placement>> {
        if now.since(self.leader.1) < HEARD_AFTER {
            return BTreeMap::new();
        }
        let settled = self.settled(now);
        let present = |bucket: &String| self.wishes.rules.get(bucket).cloned().flatten();
        let copies = |text: &str| text.parse().map_or(0, |number| Placement::from_number(number).copies());
        let due = rules(topology, &self.wishes.policies)
            .into_iter()
            .filter(|(bucket, rule)| {
                let present = present(bucket);
                let lowers = present.as_ref().is_some_and(|present| rule.copies() < copies(present));
                present != Some(rule.to_string()) && (settled || lowers || (present.is_none() && self.are_current()))
            });
        let orphans = self.orphans.iter().map(|bucket| (bucket.clone(), None));
        due.map(|(bucket, rule)| (bucket, Some(rule))).chain(orphans).collect()
    }

    /// What was due has been written, or that was tried: the wishes are read again at the next look.
    pub(super) fn wrote(&mut self, succeeded: bool) {
        self.read = None;
        // All rules are in one file.
        self.written.extend(self.wishes.policies.keys().cloned());
        if succeeded {
            self.orphans.clear();
        }
    }
}
