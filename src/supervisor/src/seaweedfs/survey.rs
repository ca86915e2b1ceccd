//! One look at a cluster, and what is remembered from one to the next.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{Examination, Step, Topology, Trouble};
use quorate_model::{Moment, Severity};
use quorate_planner::seaweedfs::{Compared, disks, examine, exhausted, gone_servers, hangs, masters, scripts, unheard};
use quorate_seaweedfs::{Client, Error};

use super::Latest;
use super::doors::Doors;
use super::heard::Heard;
use super::lost::Lost;
use super::scrubber::Scrubber;
use super::wishes::Keeping;

/// What was seen.
#[derive(Debug)]
pub(super) struct Seen {
    pub(super) all: Arc<Topology>,
    /// Without servers that hang, and with what is known of disks and damage.
    pub(super) living: Topology,
    pub(super) found: Examination,
    /// Servers whose disk takes nothing more.
    pub(super) exhausted: BTreeSet<String>,
    /// The masters' leader has yet to hear of servers that run.
    pub(super) is_partial: bool,
    /// What compares copies that may differ.
    unsure: Vec<Step>,
    /// The same where nothing but numbers speak for it.
    doubtful: Vec<Step>,
}

impl Seen {
    /// All that should be done. Copies that may differ go first, since objects may be unreadable until then.
    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        let mending = self.found.troubles.iter().flat_map(|trouble| &trouble.steps);
        self.unsure.iter().chain(mending).chain(&self.doubtful)
    }

    /// Whether the same servers have been there for a while, all of them heard.
    pub(super) fn is_calm(&self, keeping: &Keeping) -> bool {
        !self.is_partial && keeping.settled(Clock.now())
    }
}

/// What is remembered.
#[derive(Debug)]
pub(super) struct Survey {
    pub(super) keeping: Keeping,
    pub(super) compared: Compared,
    /// Before this no further volume is made.
    pub(super) grown: Moment,
    grace_s: u32,
    doors: Doors,
    heard: Heard,
    lost: Lost,
    /// Of the last look that had all servers.
    last: Examination,
}

impl Survey {
    pub(super) fn new(now: Moment, grace_s: u32, heard: Heard, lost: Lost) -> Self {
        Self {
            keeping: Keeping::new(now),
            compared: Compared::default(),
            grown: now,
            grace_s,
            doors: Doors::default(),
            heard,
            lost,
            last: Examination::default(),
        }
    }

    pub(super) async fn look(
        &mut self,
        client: &Client,
        latest: &Latest,
        hanging: &BTreeSet<String>,
        scrubber: &Scrubber,
    ) -> Result<Seen, Error> {
        let all = Arc::new(client.look().await?);
        latest.send_replace(all.clone());
        let mut living = Topology::clone(&all);
        scrubber.mark(&mut living);
        living.servers.retain(|server, _| !hanging.contains(server));
        let room = client.disks(&living).await;
        let no_room = disks(&mut living, &room);
        self.keeping.refresh(client, &living, Clock.now()).await;
        let now = Clock.now();
        let mut seen = Seen {
            unsure: self.compared.due(&living, now),
            doubtful: self.compared.doubtful(&living, now),
            found: examine(&living, self.keeping.policies(), &self.compared),
            exhausted: exhausted(&room),
            is_partial: false,
            all,
            living,
        };
        seen.found.troubles.extend(hangs(hanging).into_iter().chain(no_room));
        let [running, gone] = self.heard.missing(client, &seen.all, now).await;
        if running.is_empty() {
            seen.found.troubles.extend(self.lost.find(client, &seen.all, now).await);
            self.last.clone_from(&seen.found);
        } else {
            // Nothing is concluded from a list in which servers are missing that run: what was found before holds.
            seen.found = Examination {
                troubles: self.still_critical().chain([unheard(&running)]).collect(),
                ..self.last.clone()
            };
            (seen.is_partial, seen.unsure, seen.doubtful) = (true, Vec::new(), Vec::new());
        }
        let others = self.others(client, &seen).await;
        seen.found
            .troubles
            .extend(others.into_iter().chain(gone_servers(&gone, self.grace_s)));
        seen.found.troubles.sort_by_key(|trouble| Reverse(trouble.severity));
        Ok(seen)
    }

    /// The critical findings of the last whole look, without their steps: an election must not end their alerts.
    fn still_critical(&self) -> impl Iterator<Item = Trouble> {
        let critical = self.last.troubles.iter().filter(|it| it.severity == Severity::Critical);
        critical.map(|trouble| Trouble {
            code: trouble.code,
            severity: trouble.severity,
            problem: trouble.problem.clone(),
            remedy: "wait: this was found before, and is looked at again once all servers are heard".to_owned(),
            steps: Vec::new(),
        })
    }

    /// What is wrong with masters, filers and gateways.
    async fn others(&mut self, client: &Client, seen: &Seen) -> Vec<Trouble> {
        let (silent, mut found, text) = tokio::join!(
            self.heard.silent_masters(client),
            self.doors.look(client, self.keeping.unread()),
            client.scripts(),
        );
        // A new leader has not heard of them yet either.
        found.retain(|trouble| !seen.is_partial || ![".none", ".one"].iter().any(|end| trouble.code.ends_with(end)));
        found.extend(masters(&silent, client.masters()));
        found.extend(
            text.ok()
                .filter(|_| !seen.is_partial)
                .and_then(|text| scripts(&text, seen.all.servers.len())),
        );
        found
    }
}
