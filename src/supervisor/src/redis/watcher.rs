//! Looks at one Redis Cluster again and again, and mends it if this supervisor leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_api::rest::{RedisShardView, RedisStatus, RepairView, TroubleView};
use quorate_model::redis::{Due, Examination, Opinion, Repair, Sight, Sights, Step, Trouble};
use quorate_model::{Moment, SupervisorId};
use quorate_planner::redis::{Offsets, agree, due, examine_declared};
use quorate_raft::{Node, Role};
use quorate_redis::{Account, Client, Tls};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::Board;
use super::history::History;
use crate::config::{RedisConfig, RepairConfig};
use crate::metric;

/// From one look to the next.
const LOOK_EVERY: Duration = Duration::from_millis(300);
/// The same while there is something to mend.
const LOOK_EVERY_MENDING: Duration = Duration::from_millis(160);
/// Least time between two looks, when others have news.
const LOOK_PAUSE: Duration = Duration::from_millis(20);
/// Connections are made anew so often, which shows whether nodes still let anybody in.
const LOG_IN_EVERY: Duration = Duration::from_secs(3);
/// After a repair that failed: nodes and logs are not to be flooded with the same again.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// How often it is logged that there is no password.
const TOLD_EVERY: Duration = Duration::from_secs(60);
/// Steps of one opinion: it fits into a frame. What is left out is agreed on once the first ones are done.
const STEPS_MAX: usize = 1024;
/// Steps of one repair that are shown.
const STEPS_SHOWN: usize = 8;

/// One cluster's watcher.
#[derive(Debug)]
pub(crate) struct Watcher {
    /// The cluster's name.
    pub(crate) name: String,
    /// Where it is, and who mends.
    pub(crate) config: RedisConfig,
    /// This supervisor.
    pub(crate) me: SupervisorId,
    /// How many other supervisors must see the same.
    pub(crate) others_needed: usize,
    /// Who leads.
    pub(crate) node: Node,
    /// For the others and the API.
    pub(crate) board: Arc<Board>,
}

impl Watcher {
    /// Looks and mends until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.watch() => {}
        }
    }

    async fn watch(&self) {
        let mut seeds = self.config.nodes.clone();
        let mut necessary = Due::default();
        let (mut history, mut offsets) = (History::default(), Offsets::default());
        let mut mend_from = Moment::ZERO;
        let untold = LogLimit::new(TOLD_EVERY);
        let tls = self.tls().await;
        let (mut client, mut log_in_at) = (Client::default(), Moment::ZERO);
        loop {
            if Clock.now() >= log_in_at {
                client = self.client(&untold).await.encrypted(tls.clone()).persistent();
                log_in_at = Clock.now().after(LOG_IN_EVERY);
            }
            let mut sights = client.look(&seeds).await;
            let now = Clock.now();
            offsets.compare(&mut sights, now);
            let found = examine_declared(&sights, self.config.nodes.len());
            necessary.note(&found, now);
            let lasting: Vec<&Trouble> = due(&found, &necessary, now).collect();
            self.board.say(self.opinion(&lasting));
            metric::redis(&self.name, found.served);
            history.note(&found.shards);
            if !lasting.is_empty() && now >= mend_from && self.may_act() {
                let others = self.board.others(&self.name, now);
                let agreed = lasting
                    .iter()
                    .filter(|trouble| agree(trouble, &others, self.others_needed));
                for trouble in agreed {
                    let repair = self.mend(&client, trouble, &sights).await;
                    if repair.failed.is_some() {
                        mend_from = Clock.now().after(RETRY_AFTER);
                    }
                    history.push(repair);
                }
            }
            self.board.show(self.status(&found, &history));
            seeds = self.config.nodes.clone();
            seeds.extend(answering(&sights));
            let pause = if found.steps().next().is_some() {
                LOOK_EVERY_MENDING
            } else {
                LOOK_EVERY
            };
            tokio::select! {
                () = sleep(pause) => {}
                () = self.board.news(), if !lasting.is_empty() => sleep(LOOK_PAUSE).await,
            }
        }
    }

    fn may_act(&self) -> bool {
        self.config.repair == RepairConfig::Automatic && self.node.leadership().borrow().role == Role::Leader
    }

    /// The password may be replaced at any time.
    async fn client(&self, untold: &LogLimit<()>) -> Client {
        let password = match &self.config.password_file {
            Some(file) => match tokio::fs::read_to_string(file).await {
                Ok(text) => Some(text),
                Err(error) => {
                    if let Some(left_out) = untold.due((), Clock.now()) {
                        warn!(cluster = self.name, file = %file.display(), %error, left_out, "no password for Redis");
                    }
                    None
                }
            },
            None => None,
        };
        Client::new(Account {
            user: self.config.user.clone(),
            password: password.map(|text| text.trim_end().to_owned()),
        })
    }

    /// Waits until the files can be used: a password must not go out in the clear for want of a certificate.
    async fn tls(&self) -> Option<Tls> {
        let files = self.config.tls.as_ref()?;
        loop {
            let own = files.cert.as_deref().zip(files.key.as_deref());
            match Tls::load(&files.ca, own, files.name.as_deref()) {
                Ok(tls) => return Some(tls),
                Err(error) => warn!(cluster = self.name, %error, "this Redis cluster is not looked at"),
            }
            sleep(TOLD_EVERY).await;
        }
    }

    fn opinion(&self, lasting: &[&Trouble]) -> Opinion {
        let steps = lasting.iter().flat_map(|trouble| trouble.next_steps()).take(STEPS_MAX);
        Opinion {
            voter: self.me.clone(),
            cluster: self.name.clone(),
            steps: steps.cloned().collect(),
        }
    }

    /// Carries out a repair, unless another supervisor leads by now.
    async fn mend(&self, client: &Client, trouble: &Trouble, sights: &Sights) -> RepairView {
        let mut repair = RepairView {
            at_unix_ms: Clock.unix().0,
            problem: trouble.problem.clone(),
            steps: Vec::new(),
            failed: None,
        };
        let mut forgot = BTreeSet::new();
        for step in trouble.next_steps() {
            // Whoever was told to forget a node meets it again, whatever went wrong in between.
            let is_owed = matches!(step, Step::Meet { on, node, .. } if forgot.contains(&(on, node)));
            if repair.failed.is_some() && !is_owed {
                continue;
            }
            if self.node.read_index().await.is_err() {
                repair.failed = Some("this supervisor leads no more".to_owned());
                break;
            }
            match client.carry_out(step, sights).await {
                Ok(()) => {
                    if let Step::Forget { on, node } = step {
                        forgot.insert((on, node));
                    }
                    info!(cluster = self.name, code = trouble.code, %step, "repaired a Redis Cluster");
                    repair.steps.push(step.to_string());
                }
                Err(error) => {
                    let why = format!("{step}: {}", chain(&error));
                    warn!(
                        cluster = self.name,
                        code = trouble.code,
                        why,
                        "a step of a repair failed"
                    );
                    repair.failed.get_or_insert(why);
                }
            }
        }
        repair
    }

    fn status(&self, found: &Examination, history: &History) -> RedisStatus {
        let shards = found.shards.iter().map(|shard| RedisShardView {
            master: shard.address.clone(),
            serves: shard.serves,
            slots: shard.slots.to_string(),
            replicas: shard.replicas.iter().map(|(_, address)| address.clone()).collect(),
        });
        RedisStatus {
            name: self.name.clone(),
            served: u32::try_from(found.served).unwrap_or(u32::MAX),
            shards: shards.collect(),
            troubles: found.troubles.iter().map(shown).collect(),
            automatic: self.config.repair == RepairConfig::Automatic,
            repairs: history.entries(),
            at_unix_ms: Clock.unix().0,
        }
    }
}

fn answering(sights: &Sights) -> impl Iterator<Item = String> {
    let answers = sights.iter().filter(|(_, sight)| matches!(sight, Sight::Answers(_)));
    answers.map(|(address, _)| address.clone())
}

fn shown(trouble: &Trouble) -> TroubleView {
    let repair = match &trouble.repair {
        Repair::Steps(steps) => {
            let mut lines: Vec<String> = steps.iter().take(STEPS_SHOWN).map(ToString::to_string).collect();
            if let Some(more @ 1..) = steps.len().checked_sub(STEPS_SHOWN) {
                lines.push(format!("and {more} more such steps"));
            }
            lines.join("; ")
        }
        Repair::Wait { why } => format!("wait for {why}"),
        Repair::Person { remedy } => remedy.clone(),
    };
    TroubleView {
        code: trouble.code.clone(),
        severity: trouble.severity.into(),
        problem: trouble.problem.clone(),
        repair,
    }
}
