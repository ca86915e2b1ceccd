//! Looks at one Redis Cluster again and again, and mends it if this supervisor leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_model::redis::{
    Due, Examination, Incident, Map, MapUpdate, NodeId, Opinion, Policy, PublishedMaps, Sight, Sights, Step, Trouble,
    View,
};
use quorate_model::{ClusterId, Moment, SupervisorId};
use quorate_planner::redis::{Offsets, RestartGrace, Stalls, agree, due, examine_declared, is_still_there};
use quorate_raft::{Node, Role};
use quorate_redis::{Account, Client, Tls};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::Board;
use super::history::History;
use super::outage::{gives_way, outage};
use super::probes::{Probes, Targets};
use super::recorder::record;
use super::status::status;
use crate::config::{RedisConfig, RepairConfig};
use crate::metric;

/// From one look to the next.
const LOOK_EVERY: Duration = Duration::from_millis(300);
/// The same while there is something to mend.
const LOOK_EVERY_MENDING: Duration = Duration::from_millis(160);
/// Least time between two looks, when others have news or a server has closed its connection.
const LOOK_PAUSE: Duration = Duration::from_millis(20);
/// Connections are made anew so often, which shows whether nodes still let anybody in.
const LOG_IN_EVERY: Duration = Duration::from_secs(3);
/// How long the map waits for a silent successor to tell its offset.
const SUCCESSOR_MAX: Duration = Duration::from_secs(3);
/// After a repair that failed: nodes and logs are not to be flooded with the same again.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// A failure after which nothing waits: no node was asked, and the next heartbeat may pass.
const NO_QUORUM: &str = "no quorum has confirmed that this supervisor still leads";
/// Why a move was broken off. It goes on later, as after a change of leader.
const GAVE_WAY: &str = "broken off, since a master must be replaced first";
/// How often it is logged that there is no password.
const TOLD_EVERY: Duration = Duration::from_secs(60);
/// For the search of a new master for keys of others' slots.
const SEARCH_TRIES: u8 = 20;
/// Steps of one opinion: it fits into a frame. What is left out is agreed on once the first ones are done.
const STEPS_MAX: usize = 1024;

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
    /// For the routers.
    pub(crate) published: watch::Sender<PublishedMaps>,
}

/// What is remembered from look to look.
#[derive(Debug, Default)]
struct Memory {
    necessary: Due,
    history: History,
    offsets: Offsets,
    stalls: Stalls,
    restarts: RestartGrace,
    /// New masters that have not been searched for keys of others' slots; with the tries that are left.
    unsearched: BTreeMap<NodeId, u8>,
    /// Since when a takeover has not been noted, because the successor is silent.
    unnoted_since: Option<Moment>,
}

impl Watcher {
    /// Looks and mends until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let (targets, probes) = (watch::Sender::new(None), watch::Sender::default());
        let (name, updates) = (self.id(), watch::Sender::new(None));
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.watch(&targets, probes.subscribe(), &updates) => {}
            never = record(&self.node, &name, updates.subscribe()) => match never {},
            never = Probes::run(targets.subscribe(), probes.clone()) => match never {},
        }
    }

    async fn watch(
        &self,
        targets: &watch::Sender<Targets>,
        probes: watch::Receiver<Probes>,
        updates: &watch::Sender<Option<MapUpdate>>,
    ) {
        let mut seeds = self.config.nodes.clone();
        let mut memory = Memory::default();
        let untold = LogLimit::new(TOLD_EVERY);
        let tls = self.tls().await;
        let (mut client, mut log_in_at) = (Client::default(), Moment::ZERO);
        let (mut round, mut needs_all_views) = (0_usize, false);
        loop {
            if Clock.now() >= log_in_at {
                client = self.client(&untold).await.encrypted(tls.clone()).persistent();
                log_in_at = Clock.now().after(LOG_IN_EVERY);
            }
            round = round.wrapping_add(1);
            let mut sights = if needs_all_views {
                client.look(&seeds).await
            } else {
                client.sample(&seeds, round).await
            };
            probes.borrow().complete(&mut sights);
            self.resume(&mut memory.history).await;
            let found = self.examine(&mut sights, &mut memory);
            let map = self.map();
            self.publish(map.as_deref());
            updates.send_replace(map.as_ref().and_then(|map| self.compare(map, &mut memory.history)));
            let is_waiting = self.mend_what_is_due(&client, &found, &sights, &mut memory).await;
            let past = (map.as_deref(), &memory.history);
            self.board.show(
                &self.name,
                status(&self.name, &self.config, &found, &memory.necessary, past),
            );
            targets.send_replace(self.leads().then(|| (client.clone(), found.shards.clone())));
            seeds = self.seeds(&client, &sights, map.as_deref()).await;
            // Other repairs name the nodes that are wrong, and these would change with the sample.
            needs_all_views = found.steps().any(|step| !matches!(step, Step::TakeOver { .. }));
            let pause = if found.steps().next().is_some() {
                LOOK_EVERY_MENDING
            } else {
                LOOK_EVERY
            };
            tokio::select! {
                () = sleep(pause) => {}
                () = client.connection_closed() => sleep(LOOK_PAUSE).await,
                () = self.board.news(), if is_waiting => sleep(LOOK_PAUSE).await,
            }
        }
    }

    fn examine(&self, sights: &mut Sights, memory: &mut Memory) -> Examination {
        let now = Clock.now();
        memory.stalls.correct(sights, now);
        memory.offsets.compare(sights, now);
        if Policy::from(self.config.policy) == Policy::Store {
            memory.restarts.apply(sights, now);
        }
        let found = examine_declared(sights, self.config.nodes.len(), self.config.policy.into());
        memory.necessary.note(&found, now);
        let gap = |former: &NodeId, new: &NodeId| {
            let (_, view) = answering(sights).find(|(_, view)| view.id == *new)?;
            let gap = memory.offsets.gap(former, view)?;
            info!(cluster = self.name, %former, %new, %gap, "a Redis master was replaced");
            Some(gap)
        };
        // Half a view says nothing of who has left.
        let is_member = |id: &NodeId| found.members.as_ref().is_none_or(|all| all.contains_key(id));
        memory.unsearched.retain(|id, tries| *tries > 0 && is_member(id));
        let masters = found.shards.iter().map(|shard| &shard.master);
        let promoted = masters.filter(|id| memory.history.had_no_slots(id));
        memory.unsearched.extend(promoted.map(|id| (id.clone(), SEARCH_TRIES)));
        // The gap is noted once, and only the successor can tell it.
        let is_early = found.shards.iter().any(|shard| {
            let sight = shard.address.as_ref().and_then(|address| sights.get(address));
            sight == Some(&Sight::Silent) && memory.history.had_no_slots(&shard.master)
        });
        memory.unnoted_since = is_early.then(|| memory.unnoted_since.unwrap_or(now));
        let waits = memory
            .unnoted_since
            .is_some_and(|since| now.since(since) < SUCCESSOR_MAX);
        let members = found.members.as_ref().filter(|_| !waits);
        let takeovers = members.map(|members| memory.history.note(members, gap));
        metric::redis(&self.name, &found, &takeovers.unwrap_or_default());
        found
    }

    fn id(&self) -> ClusterId {
        self.name.as_str().into()
    }

    fn map(&self) -> Option<Arc<Map>> {
        self.node.state().redis_map(&self.id())
    }

    fn publish(&self, map: Option<&Map>) {
        let Some(map) = map.filter(|map| map.generation > 0) else {
            return;
        };
        self.published.send_if_modified(|all| {
            let before = all.insert(self.name.clone(), map.published());
            before.is_none_or(|before| before.generation != map.generation)
        });
    }

    /// A leader that has just been started goes on from the committed map, once it is sure to have the newest.
    async fn resume(&self, history: &mut History) {
        let is_due = !history.is_complete() && self.leads() && self.map().is_some();
        if is_due
            && self.node.read_index().await.is_ok()
            && let Some(map) = self.map()
        {
            history.resume(&map);
        }
    }

    /// What this supervisor has to commit, if it leads.
    fn compare(&self, map: &Map, history: &mut History) -> Option<MapUpdate> {
        let leadership = *self.node.leadership().borrow();
        let leads = leadership.role == Role::Leader;
        history.settle(map, !leads && leadership.leader.is_some());
        history.update(map).filter(|_| leads)
    }

    /// Where the next look begins. The map helps when the configured nodes have all been replaced by others.
    async fn seeds(&self, client: &Client, sights: &Sights, map: Option<&Map>) -> Vec<String> {
        let mut seeds: BTreeSet<String> = self.config.nodes.iter().cloned().collect();
        seeds.extend(answering(sights).map(|(address, _)| address.clone()));
        if let Some(map) = map.filter(|_| answering(sights).all(|(_, view)| view.nodes.len() < 2)) {
            let placed = map.published().nodes;
            let unseen = placed.iter().filter(|(address, _)| !sights.contains_key(*address));
            let looks = unseen
                .map(async |(address, id)| is_still_there(id, &client.look_at(address).await).then(|| address.clone()));
            seeds.extend(join_all(looks).await.into_iter().flatten());
        }
        seeds.into_iter().collect()
    }

    /// Tells the others what is due, and carries out what they agree with. Says whether anything is due.
    async fn mend_what_is_due(
        &self,
        client: &Client,
        found: &Examination,
        sights: &Sights,
        memory: &mut Memory,
    ) -> bool {
        let (now, necessary) = (Clock.now(), memory.necessary.clone());
        let lasting: Vec<&Trouble> = due(found, &necessary, self.config.grace.into(), now).collect();
        self.board.say(self.opinion(&lasting));
        if self.config.repair == RepairConfig::Automatic && self.leads() {
            let others = self.board.others(&self.name, now);
            for trouble in lasting.iter().filter(|it| agree(it, &others, self.others_needed)) {
                let repair = self.mend(client, trouble, sights).await;
                let gave_way = repair.failed.as_ref().is_some_and(|why| why.ends_with(GAVE_WAY));
                // Only this repair waits: another master may die meanwhile.
                let refused = repair.failed.as_ref().filter(|why| *why != NO_QUORUM);
                let pause = refused.map_or(Duration::ZERO, |_| RETRY_AFTER);
                memory.necessary.postpone(trouble.steps(), Clock.now().after(pause));
                memory.history.push(repair);
                if gave_way {
                    return true;
                }
            }
            self.search_new_master(client, found, sights, memory).await;
        }
        !lasting.is_empty()
    }

    /// If Redis itself has replaced both masters of a move, nothing but the keys at the receiver's successor tells of it.
    async fn search_new_master(&self, client: &Client, found: &Examination, sights: &Sights, memory: &mut Memory) {
        // It must hold up no failover, and not get into the way of a move.
        let is_calm = found.shards.iter().all(|shard| shard.serves) && answering(sights).all(|(_, view)| !view.moving);
        let mut shards = found.shards.iter().filter(|_| is_calm);
        let Some(shard) = shards.find(|shard| memory.unsearched.contains_key(&shard.master)) else {
            return;
        };
        let tries = memory.unsearched.remove(&shard.master).unwrap_or_default();
        if let Err(error) = client.mark_orphans(&shard.master, &shard.slots, sights).await {
            warn!(cluster = self.name, error = %chain(&error), "a new master was not searched for stranded keys");
            memory.unsearched.insert(shard.master.clone(), tries.saturating_sub(1));
        }
    }

    fn leads(&self) -> bool {
        self.node.leadership().borrow().role == Role::Leader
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
    async fn mend(&self, client: &Client, trouble: &Trouble, sights: &Sights) -> Incident {
        let mut repair = Incident {
            at: Clock.unix(),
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
                repair.failed = Some(NO_QUORUM.to_owned());
                break;
            }
            let outcome = tokio::select! {
                outcome = client.carry_out(step, sights) => outcome.map_err(|error| chain(&error)),
                () = Box::pin(outage(client, &self.config, sights)), if gives_way(step, trouble) => Err(GAVE_WAY.to_owned()),
            };
            match outcome {
                Ok(()) => {
                    if let Step::Forget { on, node } = step {
                        forgot.insert((on, node));
                    }
                    info!(cluster = self.name, code = trouble.code, %step, "repaired a Redis Cluster");
                    repair.steps.push(step.to_string());
                }
                Err(why) => {
                    let why = format!("{step}: {why}");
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
        if let Some(conflicts) = client.take_conflicts() {
            warn!(cluster = self.name, %conflicts, "a repair had to choose between values");
            repair.problem = format!("{}; {conflicts}", repair.problem);
        }
        repair
    }
}

fn answering(sights: &Sights) -> impl Iterator<Item = (&String, &View)> {
    sights.iter().filter_map(|(address, sight)| match sight {
        Sight::Answers(view) => Some((address, view.as_ref())),
        _ => None,
    })
}
