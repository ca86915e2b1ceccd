//! SeaweedFS: every supervisor asks the masters, and the leader keeps the volumes complete.
//!
//! Nothing of it is in the Raft log: the truth is what the volume servers have and their masters hear. A supervisor proves that it leads
//! before each round of repairs, and holds SeaweedFS's own lock meanwhile.

mod doors;
mod guard;
mod heard;
mod repairs;
mod wishes;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::rest::{RepairView, SeaweedfsStatus, SeverityView, TroubleView};
use quorate_model::Moment;
use quorate_model::seaweedfs::{Examination, Placement, Step, Topology, Trouble};
use quorate_planner::seaweedfs::{Compared, Grace, Memory, disks, examine, gone_servers, hangs, masters, together};
use quorate_raft::{Node, Role};
use quorate_seaweedfs::{Client, Error, Lines};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::{RepairConfig, SeaweedfsConfig};
use crate::metric;
use doors::Doors;
use guard::Guard;
use heard::Heard;
use repairs::{Done, Repairs};
use wishes::Keeping;

/// Between looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// For the masters to hear of a repair.
const SETTLING: Duration = Duration::from_millis(300);
/// Steps of one trouble that are shown.
const STEPS_SHOWN: usize = 8;

/// What was found last, cluster by cluster.
#[derive(Debug, Default)]
pub(crate) struct Shown(Mutex<BTreeMap<String, SeaweedfsStatus>>);

impl Shown {
    fn show(&self, status: SeaweedfsStatus) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(status.name.clone(), status);
    }

    /// The clusters that a caller may see.
    pub(crate) fn status(&self, visible: impl Fn(&str) -> bool) -> Vec<SeaweedfsStatus> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.values().filter(|status| visible(&status.name)).cloned().collect()
    }
}

/// One cluster's keeper.
#[derive(Debug)]
pub(crate) struct Keeper {
    /// The cluster's name.
    pub(crate) name: String,
    /// Where it is, and who mends.
    pub(crate) config: SeaweedfsConfig,
    /// Who leads.
    pub(crate) node: Node,
    /// For the API.
    pub(crate) shown: Arc<Shown>,
}

/// What was seen of it.
#[derive(Clone)]
struct Seen {
    all: Topology,
    /// Without servers that hang.
    living: Topology,
    found: Examination,
    /// The masters' leader has yet to hear of servers that run.
    is_partial: bool,
    /// What compares copies that may differ.
    unsure: Vec<Step>,
    /// The same where nothing but numbers speak for it.
    doubtful: Vec<Step>,
}

impl Seen {
    /// Nothing is concluded from a list in which servers are missing that run: what was found `before` it holds.
    fn suspend(&mut self, unheard: &BTreeSet<String>, before: &Examination) {
        self.is_partial = true;
        self.found = Examination {
            troubles: vec![quorate_planner::seaweedfs::unheard(unheard)],
            ..before.clone()
        };
        self.unsure.clear();
        self.doubtful.clear();
    }
}

impl Keeper {
    /// Looks and mends until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        stop.run_until_cancelled(Box::pin(self.keep())).await;
    }

    async fn keep(&self) {
        let client = Client::new(self.config.masters.clone());
        let mut keeping = Keeping::new(Clock.now());
        let mut guard = Guard::new(
            client.clone(),
            self.node.clone(),
            self.config.repair == RepairConfig::Automatic,
        );
        let (mut repairs, mut doors) = (Repairs::default(), Doors::default());
        let (mut grace, mut memory, mut compared) = (Grace::default(), Memory::default(), Compared::default());
        let (mut heard, mut lines, mut last) = (Heard::default(), Lines::default(), Examination::default());
        loop {
            let hanging = guard.hanging();
            let mut seen = self
                .look(&client, (&mut keeping, &mut compared, &mut lines), &hanging)
                .await;
            if let Ok(seen) = &mut seen {
                let ([unheard, gone], silent) = (
                    heard.missing(&client, &seen.all, Clock.now()).await,
                    heard.silent_masters(&client).await,
                );
                if unheard.is_empty() {
                    seen.found.troubles.extend(memory.note(&seen.all, Clock.now()));
                    last.clone_from(&seen.found);
                } else {
                    seen.suspend(&unheard, &last);
                }
                let doors = doors.look(&client, keeping.unread()).await;
                // A new leader has not heard of them yet either.
                let known = |trouble: &Trouble| !seen.is_partial || !trouble.code.ends_with(".none");
                let masters = masters(&silent, client.masters());
                let away = gone_servers(&gone, self.config.grace_s);
                let doors = doors.into_iter().filter(known);
                seen.found.troubles.extend(doors.chain(masters).chain(away));
                seen.found.troubles.sort_by_key(|trouble| Reverse(trouble.severity));
            }
            self.shown.show(self.status(&seen, &repairs.done));
            let Ok(seen) = seen else {
                sleep(LOOK_EVERY).await;
                continue;
            };
            metric::seaweedfs(&self.name, seen.found.volumes - seen.found.complete);
            let now = Clock.now();
            // Rules come first: while one asks for more copies than there are servers nothing is written.
            if !seen.is_partial
                && let Some(repair) = self.follow(&client, &seen.living, &mut keeping, now).await
            {
                repairs.note(repair);
            }
            repairs.give_up(&hanging);
            let steps = self.due(&seen, &mut grace, (now, keeping.settled(now)), &repairs);
            if repairs.are_possible(now) && !steps.is_empty() && self.may_act().await {
                let servers = steps.iter().flat_map(Step::servers).map(str::to_owned).collect();
                let mending = self.mend(client.clone(), steps, seen.clone());
                repairs.begin(servers, Box::pin(mending));
            }
            // A repair may take hours; meanwhile everything else goes on.
            if let Some(done) = guard.beside(&seen.all, repairs.go_on(LOOK_EVERY)).await {
                guard.repaired(&done.steps);
                guard.repaired(&done.failed);
                done.steps
                    .iter()
                    .for_each(|step| compared.note(step, &seen.living, Clock.now()));
                sleep(SETTLING).await;
            }
        }
    }

    async fn look(
        &self,
        client: &Client,
        (keeping, compared, lines): (&mut Keeping, &mut Compared, &mut Lines),
        hanging: &BTreeSet<String>,
    ) -> Result<Seen, Error> {
        let all = client.look().await?;
        let mut living = all.clone();
        living.servers.retain(|server, _| !hanging.contains(server));
        let room = client.disks(lines, &living).await;
        let no_room = disks(&mut living, &room);
        keeping.refresh(client, &living, Clock.now()).await;
        let now = Clock.now();
        let unsure = compared.due(&living, now);
        let doubtful = compared.doubtful(&living, now);
        let mut found = examine(&living, keeping.policies(), compared);
        found.troubles.extend(hangs(hanging).into_iter().chain(no_room));
        Ok(Seen {
            all,
            living,
            found,
            is_partial: false,
            unsure,
            doubtful,
        })
    }

    /// Lets new data of buckets have as many copies as there are servers for.
    async fn follow(
        &self,
        client: &Client,
        living: &Topology,
        keeping: &mut Keeping,
        now: Moment,
    ) -> Option<RepairView> {
        let rules = keeping.due(living, now);
        if rules.is_empty() || !self.may_act().await {
            return None;
        }
        let unix_s = i64::try_from(Clock.unix().0 / 1000).unwrap_or_default();
        let outcome = client.set_rules(&rules, unix_s).await;
        keeping.stale();
        let told = |(bucket, rule): (&String, &Option<Placement>)| {
            rule.map(|rule| format!("new data of {bucket} gets {} copies ({rule})", rule.copies()))
        };
        let failed = outcome.err().map(|error| chain(&error));
        match &failed {
            None => info!(cluster = self.name, ?rules, "changed the copies of new data"),
            Some(why) => warn!(cluster = self.name, why, "the copies of new data could not be changed"),
        }
        Some(RepairView {
            at_unix_ms: Clock.unix().0,
            problem: "the servers that are there are others than before".to_owned(),
            steps: rules.iter().filter_map(told).collect(),
            failed,
        })
    }

    /// What can be done now. Copies that may differ go first, since objects may be unreadable until then. A missing copy is made anew only
    /// when its server has been away for long enough.
    fn due(
        &self,
        Seen {
            found,
            unsure,
            doubtful,
            ..
        }: &Seen,
        grace: &mut Grace,
        (now, settled): (Moment, bool),
        repairs: &Repairs<'_>,
    ) -> Vec<Step> {
        grace.note(found, now);
        let length = Duration::from_secs(self.config.grace_s.into());
        let due = unsure
            .iter()
            .chain(found.troubles.iter().flat_map(|trouble| &trouble.steps))
            .chain(doubtful)
            .filter(|step| repairs.may_try(step, now) && grace.is_over(step, length, now))
            .filter(|step| settled || !matches!(step, Step::Raise { .. }));
        together(due).into_iter().cloned().collect()
    }

    async fn may_act(&self) -> bool {
        self.config.repair == RepairConfig::Automatic
            && self.node.leadership().borrow().role == Role::Leader
            && self.node.read_index().await.is_ok()
    }

    /// Says what became of it, with the steps.
    async fn mend(&self, client: Client, steps: Vec<Step>, Seen { living, found, .. }: Seen) -> Done {
        let mended = found
            .troubles
            .iter()
            .filter(|trouble| steps.iter().any(|step| trouble.steps.contains(step)));
        let mut problems: Vec<&str> = mended.map(|trouble| trouble.problem.as_str()).collect();
        if steps.iter().any(|step| matches!(step, Step::Reconcile { .. })) {
            problems.push("copies differed: a server was away, or they had moved a moment ago");
        }
        let mut repair = RepairView {
            at_unix_ms: Clock.unix().0,
            problem: problems.join("; "),
            steps: Vec::new(),
            failed: None,
        };
        let outcome = match client.lock("quorate").await {
            Ok(mut lock) => {
                let rate = u64::from(self.config.rate_mib) << 20;
                let outcome = client.carry_out_all(&steps, &living, rate, &mut lock).await;
                lock.release().await;
                outcome
            }
            Err(error) => Err(error),
        };
        let (mut carried_out, mut failures, mut failed) = (Vec::new(), Vec::new(), None);
        match outcome {
            Ok(done) => {
                for (step, result) in steps.into_iter().zip(done) {
                    match result {
                        Ok(changed) => {
                            if changed {
                                info!(cluster = self.name, %step, "repaired SeaweedFS");
                                repair.steps.push(step.to_string());
                            }
                            carried_out.push(step);
                        }
                        Err(error) => {
                            failures.push(step);
                            failed.get_or_insert(error);
                        }
                    }
                }
            }
            Err(error) => failed = Some(error),
        }
        if let Some(error) = &failed {
            let why = chain(error);
            warn!(cluster = self.name, why, "a repair of SeaweedFS failed");
            repair.failed = Some(why);
        }
        let told = failed.is_some() || !repair.steps.is_empty();
        Done {
            view: told.then_some(repair),
            steps: carried_out,
            failed: failures,
        }
    }

    fn status(&self, seen: &Result<Seen, Error>, repairs: &VecDeque<RepairView>) -> SeaweedfsStatus {
        let small = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let (servers, volumes, troubles) = match seen {
            Ok(Seen { living, found, .. }) => (
                living.servers.len(),
                Some([small(found.volumes), small(found.complete)]),
                found.troubles.iter().map(shown).collect(),
            ),
            Err(error) => (0, None, vec![unheard(error)]),
        };
        SeaweedfsStatus {
            name: self.name.clone(),
            servers: small(servers),
            volumes,
            troubles,
            automatic: self.config.repair == RepairConfig::Automatic,
            repairs: repairs.iter().cloned().collect(),
            at_unix_ms: Clock.unix().0,
        }
    }
}

fn unheard(error: &Error) -> TroubleView {
    TroubleView {
        code: "masters.unheard".to_owned(),
        severity: SeverityView::Critical,
        problem: chain(error),
        repair: "start the masters; two of three must run and reach each other".to_owned(),
    }
}

fn shown(trouble: &Trouble) -> TroubleView {
    let mut lines: Vec<String> = trouble
        .steps
        .iter()
        .take(STEPS_SHOWN)
        .map(ToString::to_string)
        .collect();
    if let Some(more @ 1..) = trouble.steps.len().checked_sub(STEPS_SHOWN) {
        lines.push(format!("and {more} more such steps"));
    }
    lines.extend(Some(trouble.remedy.clone()).filter(|remedy| !remedy.is_empty()));
    TroubleView {
        code: trouble.code.to_owned(),
        severity: trouble.severity.into(),
        problem: trouble.problem.clone(),
        repair: lines.join("; "),
    }
}
