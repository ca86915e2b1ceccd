//! SeaweedFS: every supervisor asks the masters, and the leader keeps the volumes complete.
//!
//! ```text
//!   survey ──► Seen ──► view: status and metrics
//!     │          └────► rules at the filers, further volumes, volume ids, and repairs under SeaweedFS's lock
//!     └─► topology ─┬─► guard: fences servers that hang ──► allocator: volumes beside them
//!                   └─► scrubber: finds torn and corrupt copies
//! ```
//! Guard and scrubber run beside the looks, so that a call that hangs holds up neither.
//!
//! Nothing of it is in the Raft log: the truth is what the volume servers have and their masters hear. A supervisor proves that it leads
//! before each plan of repairs, and holds SeaweedFS's own lock meanwhile.

mod allocator;
mod doors;
mod guard;
mod heard;
mod ids;
mod incidents;
mod lost;
mod note;
mod repairs;
mod round;
mod scrubber;
mod survey;
mod versions;
mod view;
mod wishes;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::rest::{RepairView, SeaweedfsStatus};
use quorate_model::seaweedfs::{Fence, Placement, Policies, Step, Topology, label};
use quorate_model::{Moment, SupervisorId};
use quorate_planner::seaweedfs::{Limits, growth};
use quorate_raft::{Node, Role};
use quorate_seaweedfs::{Client, Error};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::{RepairConfig, SeaweedfsConfig};
use crate::metric;
use allocator::Allocator;
use guard::Guard;
use heard::Heard;
use ids::Ids;
use incidents::Incidents;
use lost::Lost;
use note::Note;
use repairs::Repairs;
use scrubber::Scrubber;
use survey::Survey;
use wishes::Keeping;

/// Between looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// For the masters to hear of a repair.
const SETTLING: Duration = Duration::from_millis(300);

/// The last topology, for those who run beside the looks.
type Latest = watch::Sender<Arc<Topology>>;

/// Opinions on volume servers, and the status of each cluster.
pub(crate) type Board = crate::board::Board<Fence, SeaweedfsStatus>;

/// One cluster's keeper.
#[derive(Debug)]
pub(crate) struct Keeper {
    /// The cluster's name.
    pub(crate) name: String,
    /// Where it is, and who mends.
    pub(crate) config: SeaweedfsConfig,
    /// Who leads.
    pub(crate) node: Node,
    /// Where the highest volume id and the known servers and volumes are kept.
    pub(crate) data_dir: PathBuf,
    /// This supervisor.
    pub(crate) me: SupervisorId,
    /// How many other supervisors must miss a volume server too.
    pub(crate) others_needed: usize,
    /// For the others and the API.
    pub(crate) board: Arc<Board>,
}

impl Keeper {
    /// Looks and mends until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let client = Client::new(self.config.masters.clone(), self.config.tls.clone().map(Into::into));
        let (latest, guard, scrubber) = (Latest::default(), Guard::default(), Scrubber::default());
        let (allocator, incidents) = (Allocator::default(), Incidents::default());
        let all = async {
            tokio::join!(
                self.keep(&client, &latest, &guard, &scrubber, &allocator, &incidents),
                guard.run(&self, &client, &latest, &allocator, &incidents),
                scrubber.run(&self, &client, &latest),
                versions::watch(&self, &client),
            )
        };
        stop.run_until_cancelled(Box::pin(all)).await;
    }

    async fn keep(
        &self,
        client: &Client,
        latest: &Latest,
        guard: &Guard,
        scrubber: &Scrubber,
        allocator: &Allocator,
        incidents: &Incidents,
    ) {
        let note = |topic| Note::new(&self.data_dir, &self.name, topic);
        let heard = Heard::load(note("servers"), Clock.now());
        let lost = Lost::load(note("volumes"), Clock.now());
        let mut survey = Survey::new(Clock.now(), self.config.grace_s, heard, lost);
        let (mut ids, mut repairs) = (Ids::load(note("volume-id")), Repairs::default());
        loop {
            let hanging = guard.hanging();
            // One of them would hold up its repair until it wakes up, and the other server of that step with it.
            client.give_up_on(guard.hopeless());
            let seen = match repairs
                .beside(Box::pin(survey.look(client, latest, &hanging, scrubber)))
                .await
            {
                Ok(seen) => seen,
                Err(error) => {
                    self.show(view::unheard(self, &error, &repairs), incidents, false);
                    repairs.beside(sleep(LOOK_EVERY)).await;
                    continue;
                }
            };
            guard.measured(seen.exhausted.clone());
            for event in allocator.looked(survey.keeping.policies(), ids.highest()) {
                repairs.note(Some(event));
            }
            let (due, waiting) = repairs.sort(self.limits(), &seen, &survey.keeping, Clock.now());
            let status = view::status(self, &seen, (&due, &waiting), &repairs);
            self.show(status, incidents, !seen.is_partial);
            let skipped = repairs.beside(Box::pin(ids.keep(self, client, &seen.living))).await;
            repairs.note(skipped);
            if !seen.is_partial {
                // Rules come first: while one asks for more copies than there are servers nothing is written.
                let following = Box::pin(self.follow(client, &seen.living, &mut survey.keeping));
                let followed = repairs.beside(following).await;
                repairs.note(followed);
            }
            let is_idle = repairs.are_idle(Clock.now());
            if (repairs.are_under_way() || is_idle && !due.is_empty()) && self.may_act().await {
                repairs.plan((&self.name, client), due, seen);
            } else if is_idle && waiting.is_empty() && hanging.is_empty() && seen.is_calm(&survey.keeping) {
                repairs.note(
                    self.grow(client, &seen.living, survey.keeping.policies(), &mut survey.grown)
                        .await,
                );
            }
            // A repair may take hours; meanwhile everything else goes on.
            if let Some(done) = repairs.go_on(LOOK_EVERY).await {
                guard.repaired(&done);
                for (step, topology) in &done.steps {
                    survey.compared.note(step, topology, Clock.now());
                    scrubber.mended(step);
                }
                repairs.beside(sleep(SETTLING)).await;
            }
        }
    }

    fn show(&self, mut status: SeaweedfsStatus, incidents: &Incidents, is_whole: bool) {
        status.incidents = incidents.looked(&status.troubles, is_whole, self.leads());
        metric::seaweedfs(&status);
        self.board.show(&self.name, status);
    }

    fn limits(&self) -> Limits {
        Limits::new(self.config.grace_s, self.config.rate_mib)
    }

    /// Lets new data of buckets have as many copies as there are servers for.
    async fn follow(&self, client: &Client, living: &Topology, keeping: &mut Keeping) -> Option<RepairView> {
        let rules = keeping.due(living, Clock.now());
        if rules.is_empty() || !self.may_act().await {
            return None;
        }
        let unix_s = i64::try_from(Clock.unix().0 / 1000).unwrap_or_default();
        let outcome = client.set_rules(&rules, unix_s).await;
        keeping.wrote(outcome.is_ok());
        let told = |(bucket, rule): (&String, &Option<Placement>)| match rule {
            Some(rule) => format!("new data of {} gets {} copies ({rule})", label(bucket), rule.copies()),
            None => format!(
                "new data of {} gets the masters' default: its policy was removed",
                label(bucket)
            ),
        };
        let problem = "a rule at the filers did not fit the servers that are there".to_owned();
        Some(self.record(problem, rules.iter().map(told).collect(), outcome))
    }

    /// Makes a volume that writes would need after a loss. `not_before` keeps masters that refuse from being asked at every look.
    async fn grow(
        &self,
        client: &Client,
        living: &Topology,
        policies: &Policies,
        not_before: &mut Moment,
    ) -> Option<RepairView> {
        const GROW_EVERY: Duration = Duration::from_secs(2);
        const RETRY_AFTER: Duration = Duration::from_mins(10);
        if Clock.now() < *not_before {
            return None;
        }
        let growth = growth(living, policies)?;
        if !self.may_act().await {
            return None;
        }
        let outcome = client.grow(&growth, living).await;
        *not_before = Clock
            .now()
            .after(if outcome.is_ok() { GROW_EVERY } else { RETRY_AFTER });
        let problem = format!(
            "all writable volumes of `{}` had a copy at {}",
            label(&growth.collection),
            growth.without
        );
        Some(self.record(problem, vec![growth.to_string()], outcome))
    }

    /// Logs what was done or tried, and makes an event of it.
    fn record(&self, problem: String, steps: Vec<String>, outcome: Result<(), Error>) -> RepairView {
        let failed = outcome.err().map(|error| chain(&error));
        match &failed {
            None => info!(cluster = self.name, problem, ?steps, "changed SeaweedFS"),
            Some(why) => warn!(
                cluster = self.name,
                problem,
                ?steps,
                why,
                "SeaweedFS could not be changed"
            ),
        }
        RepairView {
            at_unix_ms: Clock.unix().0,
            problem,
            steps,
            failed,
        }
    }

    fn is_automatic(&self) -> bool {
        self.config.repair == RepairConfig::Automatic
    }

    fn leads(&self) -> bool {
        self.node.leadership().borrow().role == Role::Leader
    }

    async fn may_act(&self) -> bool {
        self.is_automatic() && self.leads() && self.node.read_index().await.is_ok()
    }
}

/// A step, and the most that it may copy in bytes a second.
type Due = (Step, u64);
