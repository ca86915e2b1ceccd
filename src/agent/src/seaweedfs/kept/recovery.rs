//! Gathers the state of each deleted copy, and carries out the verdict. It needs the masters and filers, but no
//! supervisor.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;
use std::{fs, io};

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_model::seaweedfs::{AgentReport, Topology, VolumeId};
use quorate_planner::seaweedfs::is_erasure_coded;
use quorate_seaweedfs::{Client, Error, ReferenceSearch};
use tokio::time::sleep;
use tracing::{info, warn};

use super::files::Files;
use super::links::{Deleted, Links};
use super::restore::Volume;
use super::verdict::{Answer, Content, CopyState, SETTLE_TIME, Verdict, decide, retry_after};
use crate::host::node::Node;
use crate::seaweedfs::unmounted;

/// The interval between rounds, and the time that the searches get in each.
const ROUND: Duration = Duration::from_millis(500);
/// Concurrent searches. The search after a bucket's deletion reads all entries, and must not delay a restore.
const SEARCHES_MAX: usize = 3;
/// The masters list the other copies of a deleted bucket until their servers' next heartbeats. Errors are expected for that long.
const TOPOLOGY_LAG: Duration = Duration::from_secs(8);

/// A deleted copy whose fate is open.
struct Case {
    copy: Deleted,
    volume: VolumeId,
    collection: String,
    /// The time of its last write, in Unix seconds.
    modified: i64,
    noticed: Moment,
    step: Step,
    /// The latest search, and its end.
    answer: Option<(Answer, Moment)>,
    /// The last problem that was logged.
    logged: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    DecideAt(Moment),
    AwaitSearch,
    /// The search with this key covers it.
    InSearch(Moment),
}

struct Recovery<'a> {
    client: &'a Client,
    node: &'a Node<AgentReport>,
    cases: Vec<Case>,
    /// By their start.
    searches: BTreeMap<Moment, ReferenceSearch>,
}

/// Maintains the links, and restores or discards the copies that the server deletes.
pub(in crate::seaweedfs) async fn run(client: &Client, node: &Node<AgentReport>, links: &Links) -> ! {
    let mut recovery = Recovery {
        client,
        node,
        cases: Vec::new(),
        searches: BTreeMap::new(),
    };
    let rounds = async {
        loop {
            let round = sleep(ROUND);
            recovery.track(links.deleted()).await;
            Box::pin(recovery.decide_due()).await;
            Box::pin(recovery.advance_searches()).await;
            round.await;
        }
    };
    tokio::select! {
        never = links.follow() => never,
        never = rounds => never,
    }
}

impl Recovery<'_> {
    async fn track(&mut self, deleted: Vec<Deleted>) {
        let mut before = BTreeMap::from_iter(self.cases.drain(..).map(|it| (it.copy.links.clone(), it)));
        for copy in deleted {
            let known = before.remove(&copy.links);
            match known.filter(|it| it.copy.is_superseded == copy.is_superseded) {
                Some(case) => self.cases.push(case),
                None => self.cases.extend(Case::open(copy).await),
            }
        }
    }

    async fn decide_due(&mut self) {
        let (now, address) = (Clock.now(), self.node.status().address);
        let is_due = |case: &Case| matches!(case.step, Step::DecideAt(at) if at <= now);
        let can_search = self.searches.len() < SEARCHES_MAX;
        if !self
            .cases
            .iter()
            .any(|it| is_due(it) || can_search && it.step == Step::AwaitSearch)
        {
            return;
        }
        // A new leading master does not know all copies yet.
        let topology = match self.client.poll_topology().await {
            Ok(topology) if !self.client.is_warming_up().await => topology,
            Ok(_) | Err(_) => return sleep(SETTLE_TIME).await,
        };
        for case in self.cases.iter_mut().filter(|it| is_due(it)) {
            let volume = Volume {
                client: self.client,
                id: case.volume,
                address: &address,
                topology: case.other_copies(&topology, &address),
            };
            if let Err(error) = Box::pin(case.decide(&volume, self.node)).await
                && now.since(case.noticed) >= TOPOLOGY_LAG
            {
                case.report(chain(&error));
            }
        }
        if can_search {
            self.start_search(&topology).await;
        }
    }

    async fn start_search(&mut self, topology: &Topology) {
        let waiting = Vec::from_iter(self.cases.iter_mut().filter(|it| it.step == Step::AwaitSearch));
        if waiting.is_empty() {
            return;
        }
        let (key, volumes) = (Clock.now(), waiting.iter().map(|it| (it.volume, it.collection.clone())));
        let search = self.client.search_references(topology, volumes.collect()).await;
        for case in waiting {
            match &search {
                Ok(Some(_)) => case.step = Step::InSearch(key),
                Ok(None) => case.record(Answer::NoFiler),
                Err(error) => case.fail(error),
            }
        }
        self.searches.extend(search.ok().flatten().map(|it| (key, it)));
    }

    /// Reads pages for each search in turn, until the round is over.
    async fn advance_searches(&mut self) {
        let started = Clock.now();
        while !self.searches.is_empty() && Clock.now().since(started) < ROUND {
            for (key, search) in &mut self.searches {
                let result = search.advance().await;
                for case in self.cases.iter_mut().filter(|it| it.step == Step::InSearch(*key)) {
                    match &result {
                        Ok(()) => case.read(search),
                        Err(error) => case.fail(error),
                    }
                }
            }
            self.searches
                .retain(|key, _| self.cases.iter().any(|it| it.step == Step::InSearch(*key)));
        }
    }
}

impl Case {
    async fn open(copy: Deleted) -> Option<Self> {
        let data = copy.links.originals().data;
        let (collection, volume) = unmounted::volume_of(&data)?;
        let modified = copy.links.on_disk(|it| fs::metadata(&it.data)).await.ok()?.mtime();
        Some(Self {
            copy,
            volume,
            collection: collection.to_owned(),
            modified,
            noticed: Clock.now(),
            step: Step::DecideAt(Clock.now().after(SETTLE_TIME)),
            answer: None,
            logged: String::new(),
        })
    }

    /// The topology with only this volume's copies on other servers. Two buckets can have the same volume id.
    fn other_copies(&self, topology: &Topology, address: &str) -> Topology {
        let mut others = topology.clone();
        for (at, server) in &mut others.servers {
            server
                .volumes
                .retain(|id, copy| *id == self.volume && at != address && copy.collection == self.collection);
        }
        others
    }

    fn read(&mut self, search: &ReferenceSearch) {
        let created = search.bucket_created(&self.collection);
        let is_recreated = created.is_some_and(|created| created >= self.modified);
        if search.referenced().contains(&self.volume) || search.has_manifest(&self.collection) && !is_recreated {
            self.record(Answer::Referenced);
        } else if search.is_complete() {
            let earlier = match self.answer {
                Some((Answer::Unreferenced { searches, .. }, _)) => searches,
                _ => 0,
            };
            self.record(Answer::Unreferenced {
                searches: earlier + 1,
                is_bucket_deleted: is_recreated || created.is_none() && !self.collection.is_empty(),
            });
        }
    }

    fn record(&mut self, answer: Answer) {
        (self.answer, self.step) = (Some((answer, Clock.now())), Step::DecideAt(Clock.now()));
    }

    fn fail(&mut self, error: &Error) {
        self.record(Answer::Failed);
        self.report(chain(error));
    }

    fn report(&mut self, problem: String) {
        if problem != self.logged {
            let file = self.copy.links.data.display();
            warn!(
                volume = self.volume,
                "the server has deleted a copy, which is kept as {file}: {problem}"
            );
            self.logged = problem;
        }
    }

    async fn content(&mut self, topology: &Topology, now: Duration) -> Content {
        let is_encoded = topology.volume(self.volume).is_none() && is_erasure_coded(topology, self.volume);
        let is_superseded = self.copy.is_superseded;
        let read = self.copy.links.on_disk(move |files| {
            Ok(if is_encoded || files.is_obsolete(now).unwrap_or(false) {
                Content::Obsolete
            } else if is_superseded {
                Content::Superseded
            } else {
                Content::Readable {
                    revision: files.revision()?.into(),
                    is_end_intact: files.is_end_intact()?,
                }
            })
        });
        read.await.unwrap_or_else(|error| {
            self.report(format!("it cannot be read: {error}"));
            Content::Unreadable
        })
    }

    async fn decide(&mut self, volume: &Volume<'_>, node: &Node<AgentReport>) -> io::Result<()> {
        let (now, unix) = (Clock.now(), Duration::from_millis(Clock.unix().0));
        self.step = Step::DecideAt(now.after(retry_after(now.since(self.noticed))));
        let copy_state = CopyState {
            content: self.content(&volume.topology, unix).await,
            others: volume.others().await.map_err(io::Error::other)?,
            search: self.answer.map(|(answer, at)| (answer, now.since(at))),
            age: now.since(self.noticed),
            kept_for: unix.saturating_sub(self.copy.at),
            blocker: node.automation_blocker(),
        };
        match (decide(&copy_state), copy_state.search) {
            (Verdict::Wait(time), search) => {
                self.step = Step::DecideAt(now.after(time));
                match (search, copy_state.blocker) {
                    (Some((Answer::NoFiler, _)), _) => self.report("no filer can show whether it is needed".to_owned()),
                    (Some((Answer::Referenced, _)), Some(blocker)) if copy_state.content != Content::Unreadable => {
                        self.report(format!("it is not restored, because {blocker}"));
                    }
                    _ => {}
                }
            }
            (Verdict::Search, _) => self.step = Step::AwaitSearch,
            (Verdict::Discard, _) => {
                self.copy.links.on_disk(Files::remove).await?;
                info!(volume = self.volume, "released the files of a deleted copy");
            }
            (verdict @ (Verdict::Mount | Verdict::Quarantine), _) => {
                volume.restore(&self.copy.links, verdict).await?;
                // If the server deletes it again before the next round, that is a new case.
                (self.noticed, self.answer) = (Clock.now(), None);
            }
        }
        Ok(())
    }
}
