//! Network partitions.

use crate::kernel::clock::Micros;
use crate::mariadb::event::Fault;
use crate::mariadb::event::SimEvent;
use crate::mariadb::world::{VOTERS, World};

impl World {
    pub(super) fn fault_network(&mut self, fault: &Fault) {
        let node = self.victim();
        let hosts = self.paused.len();
        let nodes = self.nodes.len();
        let voters = nodes..nodes + VOTERS;
        let leader = self.supervisor_host(self.raft.leader.unwrap_or(0));
        let span = self.fault_duration();
        let pairs: Vec<(usize, usize)> = match fault {
            Fault::CutHost => (0..hosts).map(|other| (node, other)).collect(),
            Fault::CutFromSupervisors => voters.map(|other| (node, other)).collect(),
            Fault::CutFromReplicas => (0..nodes).map(|other| (node, other)).collect(),
            Fault::CutLeader => (0..hosts).map(|other| (leader, other)).collect(),
            Fault::CutRouter => {
                let router = self.router_host(0);
                (0..router).map(|other| (router, other)).collect()
            }
            Fault::CutTwice => {
                let short = self.rng.range(500_000, 1_200_000);
                self.cut((0..nodes).map(|other| (node, other)).collect(), short, false);
                self.cut(voters.map(|other| (node, other)).collect(), short + span, false);
                return;
            }
            Fault::Island => {
                let router = self.router_host(0);
                let island = [node, router];
                let others = || (0..hosts).filter(|other| !island.contains(other));
                let pairs = island
                    .iter()
                    .flat_map(|here| others().map(move |other| (*here, other)))
                    .collect();
                let span = self.rng.range(2_500_000, 5_000_000);
                self.cut(pairs, span, false);
                return;
            }
            Fault::Split => self.random_split(node),
            _ => vec![(self.rng.index(hosts), self.rng.index(hosts))],
        };
        let one_way = *fault == Fault::CutOneWay || self.rng.chance(200);
        self.cut(pairs, span, one_way);
    }

    /// Splits the hosts in two, and returns the pairs that cross the split. Each other host joins `node` with a chance
    /// of 30%.
    fn random_split(&mut self, node: usize) -> Vec<(usize, usize)> {
        let hosts = self.paused.len();
        let with: Vec<bool> = (0..hosts).map(|host| host == node || self.rng.chance(300)).collect();
        let both = (0..hosts).flat_map(|a| (0..hosts).map(move |b| (a, b)));
        both.filter(|(a, b)| with[*a] && !with[*b]).collect()
    }

    /// Blocks these paths for `fault_duration`, in both directions or in one.
    pub(super) fn cut(&mut self, pairs: Vec<(usize, usize)>, span: Micros, one_way: bool) {
        let inward = self.rng.chance(500);
        let mut cut = Vec::new();
        for (a, b) in pairs.into_iter().filter(|(a, b)| a != b) {
            if !one_way || inward {
                cut.push((b, a));
            }
            if !one_way || !inward {
                cut.push((a, b));
            }
        }
        for (from, to) in &cut {
            self.network.block(*from, *to);
        }
        self.trace
            .log(self.now, || format!("cut for {} ms: {cut:?}", span / 1000));
        self.after(span, SimEvent::Fault(Fault::EndPartition(cut)));
    }
}
