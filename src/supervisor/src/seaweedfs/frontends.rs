//! The health of masters, filers and S3 gateways, together called frontends. One reply may be late, so a server counts
//! as failed only after two consecutive failed polls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::UnixMillis;
use quorate_model::seaweedfs::{KnownServers, StorageFinding};
use quorate_planner::seaweedfs::{
    FilerReadError, FrontendKind, filers_finding, gateways_finding, masters_finding, scripts_finding,
    single_frontend_finding,
};

use super::Frontends;
use super::members::{SERVER_RETENTION, age, rounded};
use super::survey::ClusterView;

/// How long dead servers are reported as missing while only one is left.
const RETENTION_WITH_ONE_LEFT: Duration = Duration::from_hours(24);
/// The same while none is left.
const RETENTION_WITH_NONE_LEFT: Duration = Duration::from_hours(7 * 24);

type ProbeResults = BTreeMap<String, bool>;

/// The servers of one role.
#[derive(Debug, Default)]
pub(super) struct ServerGroup {
    last: Option<ProbeResults>,
    /// Whether each server responded in either of the last two polls; none if these are not available.
    pub(super) responds: Option<ProbeResults>,
}

impl ServerGroup {
    fn observe(&mut self, now: Option<ProbeResults>) {
        let before = now.clone().and_then(|now| self.last.replace(now));
        self.responds = now.zip(before).map(|(now, mut both)| {
            for (server, responds) in now {
                *both.entry(server).or_insert(true) |= responds;
            }
            both
        });
    }

    fn responsive(&self) -> impl Iterator<Item = &String> {
        self.last
            .iter()
            .flatten()
            .filter(|(_, responds)| **responds)
            .map(|(server, _)| server)
    }

    /// Updates `known` to the largest set of servers that responded at the same time. It prefers the latest addresses,
    /// because they change.
    fn update(&self, known: &mut BTreeMap<String, UnixMillis>, now: UnixMillis) {
        let responsive: BTreeMap<String, UnixMillis> =
            self.responsive().map(|server| (server.clone(), rounded(now))).collect();
        let retention = match responsive.len() {
            0 => RETENTION_WITH_NONE_LEFT,
            1 => RETENTION_WITH_ONE_LEFT,
            _ => SERVER_RETENTION,
        };
        let dead_to_keep = known.len().saturating_sub(responsive.len());
        let dead = std::mem::take(known)
            .into_iter()
            .filter(|(server, last_seen)| !responsive.contains_key(server) && age(*last_seen, now) < retention);
        *known = dead.take(dead_to_keep).collect();
        known.extend(responsive);
    }
}

#[derive(Debug, Default)]
pub(super) struct FrontendHealth {
    pub(super) masters: ServerGroup,
    pub(super) filers: ServerGroup,
    pub(super) gateways: ServerGroup,
    /// Gateways that this supervisor has reached. Others may have registered an address that only they can reach.
    reached: BTreeSet<String>,
    /// The masters' maintenance scripts.
    scripts: Option<String>,
    pub(super) gateway_version: Option<(u32, u32)>,
}

impl FrontendHealth {
    pub(super) fn observe(&mut self, seen: Frontends, known_servers: &mut KnownServers, now: UnixMillis) {
        self.masters.last.get_or_insert_default();
        self.masters.observe(Some(seen.masters));
        self.filers.observe(seen.filers);
        self.gateways.observe(seen.gateways);
        self.filers.update(&mut known_servers.filers, now);
        self.gateways.update(&mut known_servers.gateways, now);
        if let Some(listed) = &self.gateways.responds {
            self.reached.retain(|gateway| listed.contains_key(gateway));
        }
        self.reached.extend(self.gateways.responsive().cloned());
        self.scripts = seen.scripts;
        self.gateway_version = seen.gateway_version.or(self.gateway_version);
    }

    pub(super) fn known_gateways(&self, known_servers: &KnownServers) -> BTreeSet<String> {
        self.reached
            .iter()
            .chain(known_servers.gateways.keys())
            .cloned()
            .collect()
    }

    pub(super) fn findings(
        &self,
        known_servers: &KnownServers,
        read_error: Option<&FilerReadError>,
        view: &ClusterView,
    ) -> Vec<StorageFinding> {
        let last = |kind, responds: &ProbeResults, known: &BTreeMap<String, UnixMillis>| {
            single_frontend_finding(kind, responds, &known.keys().cloned().collect()).filter(|_| !view.is_partial)
        };
        // Filers and gateways have not registered with a new master yet either.
        let is_conclusive = |responds: &&ProbeResults| !view.is_partial || !responds.is_empty();
        let mut found = Vec::new();
        if let Some(responds) = self.filers.responds.as_ref().filter(is_conclusive) {
            found.extend(
                filers_finding(responds, read_error)
                    .or_else(|| last(FrontendKind::Filers, responds, &known_servers.filers)),
            );
        }
        if let Some(responds) = self.gateways.responds.as_ref().filter(is_conclusive) {
            let (known, mut reachable) = (self.known_gateways(known_servers), responds.clone());
            reachable.retain(|gateway, _| known.contains(gateway));
            let all_gone = responds.is_empty() && !known.is_empty();
            found.extend(
                gateways_finding(&reachable, all_gone)
                    .or_else(|| last(FrontendKind::Gateways, responds, &known_servers.gateways)),
            );
        }
        if let Some(responds) = &self.masters.responds {
            let silent = responds
                .iter()
                .filter(|(_, responds)| !**responds)
                .map(|(master, _)| master.clone());
            found.extend(masters_finding(&silent.collect(), responds.len()));
        }
        let text = self.scripts.as_ref().filter(|_| !view.is_partial);
        found.extend(text.and_then(|text| scripts_finding(text, view.listed.servers.len())));
        found
    }
}
