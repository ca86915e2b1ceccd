//! One lab with its writers, from its start to the last check of their ledgers.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, anyhow};

use super::api::Api;
use super::draw::Kind;
use super::injector::Injector;
use super::judge::Finding;
use super::ledger::Clerk;
use super::run::{Options, Round};
use super::timeline::{Target, Timeline};
use super::watch::wait_whole;
use crate::lab::{Lab, Setup};

pub(super) struct Stage {
    // These end before the lab does.
    pub(super) clerk: Clerk,
    pub(super) injectors: Vec<Injector>,
    pub(super) api: Arc<Api>,
    pub(super) lab: Lab,
    pub(super) timeline: Arc<Timeline>,
    /// The log index of the last event in the timeline.
    last_event: u64,
}

impl Stage {
    pub(super) fn set(binary: &Path, options: &Options, timeline: &Arc<Timeline>) -> Result<Self> {
        // Machines that lost power are back after a while, not at once.
        let mut arguments = vec!["--restart-delay", "3s", "--timeout", "300"];
        if options.targets.contains(&Target::Redis) {
            arguments.extend(["--redis", "6", "--redis-replicated"]);
        }
        if options.targets.contains(&Target::Seaweedfs) {
            arguments.extend(["--seaweedfs", "3", "--seaweedfs-replication", "002"]);
        }
        let draws = |kind| options.targets.contains(&Target::Mariadb) && options.kinds.contains(&kind);
        let setup = Setup {
            own_disks: draws(Kind::DiskFull),
            by_name: draws(Kind::Dns),
        };
        let lab = Lab::up_as(binary, &arguments, setup)?;
        let api = Arc::new(Api::of(&lab)?);
        wait_whole(&api, options.heal)?;
        let mut injectors = Vec::new();
        for target in &options.targets {
            injectors.extend(Injector::start(*target, &api, timeline, options.heal)?);
        }
        Ok(Self {
            clerk: Clerk::start(&lab)?,
            injectors,
            api,
            lab,
            timeline: timeline.clone(),
            last_event: 0,
        })
    }

    /// The supervisors keep only the latest events, so this is called after every round. A failure is made up for by the next call.
    pub(super) fn collect_events(&mut self) {
        if let Ok(page) = self.api.events(self.last_event) {
            page.events.iter().for_each(|event| self.timeline.decision(event));
            self.last_event = self.last_event.max(page.next);
        }
    }

    /// Stops the writers and checks all writes that were ever acknowledged. The findings go to the `last` round.
    /// Returns the number of lost SQL writes.
    pub(super) fn close(&mut self, last: &mut Round) -> usize {
        self.injectors.iter().for_each(Injector::stop);
        self.injectors.drain(..).for_each(|injector| injector.finish(last));
        self.collect_events();
        let account = self.clerk.all();
        let acknowledged = account.as_ref().map_or(0, |it| it.acknowledged);
        let lost = account.and_then(|it| it.unknown.map_or(Ok(it.lost), |why| Err(anyhow!(why))));
        let count = lost.as_ref().ok().map(Vec::len);
        self.timeline.ledger(Target::Mariadb, acknowledged, count);
        last.findings.extend(match lost {
            Ok(lost) => (!lost.is_empty()).then_some(Finding::LostIn(Target::Mariadb, lost)),
            Err(error) => Some(Finding::NotCompared(format!("MariaDB, all rounds: {error:#}"))),
        });
        count.unwrap_or_default()
    }
}
