//! Predicts what each service would do if one host were lost now.
//!
//! Inputs: the status, which has the Redis planner's successors and the SeaweedFS planner's outlook, and the MariaDB
//! planner's outlook. Rule: a service continues if the remaining servers suffice, and whatever must be decided for that
//! can be decided. A stop is a *single point* if the configuration has too few servers or hosts to avoid it.

use std::collections::BTreeSet;

use quorate_api::rest::{
    ClusterStatus, EngineView, HostView, HostedRole, HostedServer, InferencePod, InferencePodState, NodeStateView,
    Outcome, PhaseView, RedisShardView, RedisStatus, SeaweedfsStatus, ServerView, Service, ServiceForecast, StatusView,
};
use quorate_model::FindingCode;
use quorate_planner::mariadb::Outlook;

use super::SqlOutlooks;
use super::placement::without_port;

const NO_QUORUM: &str = "the other supervisors would have no quorum";
/// The members that a quorum, or a primary with its replicas, needs in order to lose one.
const REDUNDANT_MIN: usize = 3;

/// A site without one of its hosts.
struct Loss<'a> {
    host: &'a HostView,
    hosts: &'a [HostView],
    status: &'a StatusView,
    has_quorum: bool,
}

/// The servers of one kind.
#[derive(Default)]
struct Count {
    all: usize,
    lost: usize,
    /// The healthy ones on other hosts.
    left: usize,
}

/// A forecast without its service.
struct Prediction {
    outcome: Outcome,
    successors: Vec<String>,
    note: String,
    at_risk: Option<String>,
}

fn predict(outcome: Outcome, note: impl Into<String>) -> Prediction {
    Prediction {
        outcome,
        successors: Vec::new(),
        note: note.into(),
        at_risk: None,
    }
}

fn continues(note: &str) -> Prediction {
    predict(Outcome::Continues, note)
}

fn stops(is_single_point: bool, why: impl Into<String>) -> Prediction {
    predict(
        if is_single_point {
            Outcome::SinglePoint
        } else {
            Outcome::Stops
        },
        why,
    )
}

impl Prediction {
    fn of(self, service: Service, cluster: &str) -> ServiceForecast {
        ServiceForecast {
            service,
            cluster: cluster.to_owned(),
            outcome: self.outcome,
            successors: self.successors,
            note: self.note,
            at_risk: self.at_risk,
        }
    }

    fn risking(self, what: impl Into<String>) -> Self {
        let at_risk = Some(what.into());
        Self { at_risk, ..self }
    }
}

/// The forecast of every service without `host`, which is one of `hosts`.
pub(super) fn without(
    host: &HostView,
    hosts: &[HostView],
    status: &StatusView,
    sql: &SqlOutlooks,
) -> Vec<ServiceForecast> {
    let mut loss = Loss {
        host,
        hosts,
        status,
        has_quorum: false,
    };
    let supervision = loss.supervision();
    loss.has_quorum = supervision.outcome == Outcome::Continues;
    let mut all = vec![supervision.of(Service::Supervision, "")];
    for cluster in &status.clusters {
        let outlook = sql.get(&(cluster.name.clone(), host.name.clone()));
        all.push(loss.sql(cluster, outlook).of(Service::Sql, &cluster.name));
    }
    let stopped_sql = all
        .iter()
        .find(|it| it.service == Service::Sql && it.outcome != Outcome::Continues);
    let stopped_sql = stopped_sql.map(|it| it.outcome);
    all.extend(
        status
            .redis
            .iter()
            .map(|it| loss.redis(it).of(Service::Redis, &it.name)),
    );
    all.extend((status.seaweedfs.iter()).map(|it| loss.s3(it, stopped_sql).of(Service::S3, &it.name)));
    all.extend(loss.inference().map(|it| it.of(Service::Inference, "")));
    all.extend(loss.backups().map(|it| it.of(Service::Backups, "")));
    all.extend(loss.applications().map(|it| it.of(Service::Applications, "")));
    all
}

impl Loss<'_> {
    fn is_lost(&self, service: Service, cluster: &str, name: &str) -> bool {
        let mut servers = self.host.servers.iter();
        servers.any(|it| it.service == service && it.cluster == cluster && it.name == name)
    }

    /// A server that has not been observed yet is not counted.
    fn count(&self, is_counted: impl Fn(&HostedServer) -> bool) -> Count {
        let mut count = Count::default();
        for host in self.hosts {
            let counted = host.servers.iter().filter(|it| is_counted(it));
            for server in counted.filter(|it| it.state != NodeStateView::Unknown) {
                count.all += 1;
                count.lost += usize::from(host.name == self.host.name);
                count.left += usize::from(host.name != self.host.name && server.state == NodeStateView::Healthy);
            }
        }
        count
    }

    /// Whether there are fewer than `needed` servers, or fewer hosts with data than servers.
    fn is_single_point(&self, count: &Count, needed: usize) -> bool {
        let has_data = |it: &HostedServer| it.service <= Service::S3;
        let hosts = self.hosts.iter().filter(|it| it.servers.iter().any(has_data)).count();
        count.all < needed || (count.lost > 1 && hosts < count.all)
    }

    /// The reason why the supervisors would not act on a cluster, if they would not.
    fn inaction(&self, engine: EngineView, cluster: &str) -> Option<Prediction> {
        let mut clusters = self.status.overview.iter().flat_map(|it| &it.clusters);
        if clusters.any(|it| it.engine == engine && it.name == cluster && it.paused.is_some()) {
            return Some(stops(false, "automatic actions are paused"));
        }
        (!self.has_quorum).then(|| stops(self.supervision().outcome == Outcome::SinglePoint, NO_QUORUM))
    }

    fn supervision(&self) -> Prediction {
        let count = self.count(|it| it.service == Service::Supervision);
        let voters = self.status.supervisors();
        let is_left = |id: &str| !self.is_lost(Service::Supervision, "", id);
        let left = voters
            .iter()
            .filter(|it| it.role.votes() && !it.rewound && is_left(&it.id));
        if !self.status.has_quorum() {
            predict(Outcome::Unknown, "the supervisors have no quorum")
        } else if left.count() * 2 <= voters.len() {
            stops(self.is_single_point(&count, REDUNDANT_MIN), NO_QUORUM)
        } else if self.host.servers.iter().any(|it| it.role == HostedRole::Leader) {
            continues("the other supervisors elect a leader")
        } else {
            continues("")
        }
    }

    fn sql(&self, cluster: &ClusterStatus, outlook: Option<&Outlook>) -> Prediction {
        let Some(outlook) = outlook.filter(|_| cluster.phase == PhaseView::Open) else {
            return predict(Outcome::Unknown, "no primary is open");
        };
        let count = self.count(|it| it.service == Service::Sql && it.cluster == cluster.name);
        let is_single_point = cluster.nodes.len() < REDUNDANT_MIN || self.is_single_point(&count, 0);
        let after_decision = match outlook {
            Outlook::Unaffected => return continues(""),
            Outlook::NoAcknowledger => return stops(is_single_point, "no replica could acknowledge writes"),
            Outlook::NoSuccessor(why) if cluster.ack_set.is_empty() => {
                return stops(is_single_point, why).risking("the writes since the primary last had a replica");
            }
            Outlook::NoSuccessor(why) => return stops(is_single_point, why),
            Outlook::ChangesAckSet => continues("another replica joins the ack set"),
            Outlook::Unprotected => continues("the primary continues without a replica"),
            Outlook::FailsOver(node) => Prediction {
                successors: vec![node.to_string()],
                ..continues("")
            },
        };
        self.inaction(EngineView::Mariadb, &cluster.name)
            .unwrap_or(after_decision)
    }

    fn redis(&self, cluster: &RedisStatus) -> Prediction {
        if cluster.vitals.writes_blocked || cluster.shards.is_empty() {
            return predict(Outcome::Unknown, "not all slots are served");
        }
        let member = |address: &String| cluster.members.iter().find(|it| it.address == *address);
        let is_lost = |it: &ServerView| self.is_lost(Service::Redis, &cluster.name, &it.name);
        let has_lost_master = |it: &&RedisShardView| it.master.as_ref().and_then(member).is_some_and(is_lost);
        let shards = Vec::from_iter(cluster.shards.iter().filter(has_lost_master));
        if shards.is_empty() {
            return continues("");
        }
        let count = self.count(|it| it.service == Service::Redis && it.cluster == cluster.name);
        let addresses = BTreeSet::from_iter(cluster.members.iter().map(|it| without_port(&it.address)));
        let is_single_point = cluster.members.len() < 2 * cluster.shards.len() || addresses.len() == 1;
        let prediction = self.redis_takeovers(cluster, &shards, is_single_point);
        if count.left * 2 >= count.all {
            return prediction;
        }
        let is_crowded = count.lost * 2 > count.all;
        Prediction {
            at_risk: prediction.at_risk,
            ..stops(is_crowded, "fewer than half of the servers would be left")
        }
    }

    /// Whether replicas would take over from the lost masters of these `shards`.
    fn redis_takeovers(&self, cluster: &RedisStatus, shards: &[&RedisShardView], is_single_point: bool) -> Prediction {
        let member = |address: &String| cluster.members.iter().find(|it| it.address == *address);
        let is_lost = |it: &ServerView| self.is_lost(Service::Redis, &cluster.name, &it.name);
        // Redis's own election needs a majority of the masters.
        let can_elect = shards.len() * 2 < cluster.shards.len();
        let manual = (!cluster.automatic).then(|| stops(true, "`repair` is `manual`"));
        let inaction = self.inaction(EngineView::Redis, &cluster.name).or(manual);
        let mut prediction = continues("").risking("the last writes, unless they used `durability: replicated`");
        for shard in shards {
            let replicas = shard
                .successor
                .iter()
                .flat_map(|best| [best].into_iter().chain(&shard.replicas));
            let is_eligible = |it: &&ServerView| !is_lost(it) && !it.maintenance && it.state == NodeStateView::Healthy;
            let keys = format!("the keys of slots {}", shard.slots);
            match replicas.filter_map(member).find(is_eligible) {
                Some(successor) => prediction.successors.push(successor.name.clone()),
                None if cluster.cache && inaction.is_none() => prediction = prediction.risking(keys),
                None => {
                    let why = format!("slots {} have no replica in sync on another host", shard.slots);
                    return stops(is_single_point, why).risking(format!("{keys}, unless its disk survives"));
                }
            }
        }
        inaction.filter(|_| !can_elect).unwrap_or(prediction)
    }

    fn s3(&self, cluster: &SeaweedfsStatus, stopped_sql: Option<Outcome>) -> Prediction {
        if cluster.volumes.is_none() || cluster.vitals.writes_blocked {
            return predict(Outcome::Unknown, "uploads fail now");
        }
        let count = |role| self.count(|it| it.service == Service::S3 && it.cluster == cluster.name && it.role == role);
        let masters = count(HostedRole::Master);
        if masters.lost > 0 && masters.left * 2 <= masters.all {
            let is_single_point = self.is_single_point(&masters, REDUNDANT_MIN);
            return stops(is_single_point, "the other masters would have no majority");
        }
        for role in [HostedRole::Filer, HostedRole::Gateway] {
            let count = count(role);
            if count.lost > 0 && count.left == 0 {
                return stops(self.is_single_point(&count, 2), format!("no {role} would be left"));
            }
        }
        if let Some(stop) = self.volumes(cluster, &count(HostedRole::Volume)) {
            return stop;
        }
        if let Some(outcome) = stopped_sql {
            return predict(outcome, "the filers keep their entries in MariaDB");
        }
        let copies_differ = cluster.findings.iter().any(|it| it.code == FindingCode::VolumesDiffer);
        if copies_differ && count(HostedRole::Volume).lost > 0 {
            return predict(Outcome::Unknown, "the other copies may lack objects");
        }
        continues(if masters.lost > 0 {
            "if its master leads, uploads wait about 20 s for an election"
        } else {
            ""
        })
    }

    /// Why S3 would not continue on the remaining volume servers, if it would not.
    fn volumes(&self, cluster: &SeaweedfsStatus, servers: &Count) -> Option<Prediction> {
        let mut lost = cluster
            .members
            .iter()
            .filter(|it| self.is_lost(Service::S3, &cluster.name, &it.name));
        let server = lost.find_map(|member| cluster.volume_servers.iter().find(|it| it.address == member.address))?;
        let Some(loss) = server.without_host else {
            return Some(predict(Outcome::Unknown, "volume servers are still registering"));
        };
        if loss.unreadable > 0 {
            let why = format!("{} volumes have no copy on another host", loss.unreadable);
            let stop = stops(loss.unreplicated == loss.unreadable || servers.lost == servers.all, why);
            return Some(stop.risking("the objects in those volumes, unless its disk survives"));
        }
        if loss.unwritable > 0 {
            let why = format!("{} buckets could not get their minimum of copies", loss.unwritable);
            let are_all_in_use = (servers.left + servers.lost).min(cluster.volume_servers.len()) >= servers.all;
            return Some(stops(loss.lacks_servers && are_all_in_use, why));
        }
        // The supervisors must lower the replication of new data.
        let needs_decision = cluster.policies.iter().any(|it| it.copies > servers.left);
        self.inaction(EngineView::Seaweedfs, &cluster.name)
            .filter(|_| needs_decision)
    }

    fn inference(&self) -> Option<Prediction> {
        let pods = &self.status.inference.as_ref()?.pods;
        if pods.iter().all(|it| it.state == InferencePodState::Down) {
            return Some(predict(Outcome::Unknown, "no Triton server responds"));
        }
        let pool = |pod: &InferencePod| pod.pool.clone().unwrap_or_default();
        let (lost, left): (Vec<_>, Vec<_>) = pods
            .iter()
            .partition(|it| self.is_lost(Service::Inference, &pool(it), &it.name));
        let mut successors = BTreeSet::new();
        for (pod, model) in lost
            .iter()
            .flat_map(|pod| pod.models.keys().map(move |model| (pod, model)))
        {
            let candidates = Vec::from_iter(left.iter().filter(|it| it.models.contains_key(model)));
            // A pod that drains for a rollout returns by itself.
            let works = |it: &&&&InferencePod| match it.state {
                InferencePodState::Serving => it.models[model].is_some() && !it.failing.contains(model),
                InferencePodState::Draining => true,
                InferencePodState::Down => false,
            };
            match candidates.iter().find(works) {
                Some(other) => drop(successors.insert(other.name.clone())),
                None if pod.state == InferencePodState::Down => {}
                None => {
                    let why = format!("no other Triton serves model {model}");
                    return Some(stops(candidates.is_empty(), why));
                }
            }
        }
        Some(Prediction {
            successors: successors.into_iter().collect(),
            ..continues("")
        })
    }

    fn backups(&self) -> Option<Prediction> {
        self.status.backup.as_ref()?;
        Some(if self.count(|it| it.service == Service::Backups).lost > 0 {
            stops(true, "it has the backup worker")
        } else {
            continues("")
        })
    }

    /// Only for the one host that has routers and no data.
    fn applications(&self) -> Option<Prediction> {
        let is_for_applications = |host: &&HostView| {
            let has = |wanted: fn(Service) -> bool| host.servers.iter().any(|it| wanted(it.service));
            has(|it| it == Service::Applications) && !has(|it| it <= Service::Inference)
        };
        let hosts = Vec::from_iter(self.hosts.iter().filter(is_for_applications).map(|it| &it.name));
        (hosts == [&self.host.name]).then(|| stops(true, "it is the only application host"))
    }
}
