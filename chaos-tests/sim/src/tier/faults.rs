//! Faults of supervisors and of the network. Each ends by itself.

use quorate_model::cluster::Engine;
use quorate_supervisor::runner::Controller;

use super::supervisors::{Timer, id};
use super::{MS, SECOND, Supervisors, VOTERS};
use crate::kernel::clock::Micros;

impl<C: Controller> Supervisors<C> {
    /// Kills a supervisor, and starts it after `downtime`.
    pub fn restart(&mut self, at: usize, downtime: u64) {
        self.log(|| format!("FAULT {} crashes", id(at)));
        self.voters[at].process = None;
        self.raft.leader.take_if(|leader| *leader == at);
        self.after(downtime, Timer::Start(at));
    }

    /// Kills all supervisors at once.
    pub fn restart_all(&mut self, downtime: u64) {
        (0..VOTERS).for_each(|at| self.restart(at, downtime));
    }

    /// Restarts a supervisor with a changed configuration file.
    pub fn reconfigure(&mut self, at: usize, edit: impl FnOnce(&mut <C::Engine as Engine>::Spec)) {
        edit(&mut self.voters[at].spec);
        self.restart(at, 100 * MS);
    }

    /// Restarts a supervisor with an empty disk, unless another one is still empty.
    pub(super) fn wipe(&mut self, at: usize) {
        if self.voters.iter().all(|voter| voter.disk.is_some()) {
            self.log(|| format!("FAULT {} loses its disk", id(at)));
            self.voters[at].disk = None;
            self.restart(at, 100 * MS);
        }
    }

    pub(super) fn freeze(&mut self, at: usize, span: Micros) {
        self.log(|| format!("FAULT {} is frozen for {} ms", id(at), span / MS));
        if let Some(process) = &mut self.voters[at].process {
            process.backlog.get_or_insert_default();
            self.after(span, Timer::Thaw(at));
        }
    }

    pub(super) fn thaw(&mut self, at: usize) {
        let backlog = self.voters[at]
            .process
            .as_mut()
            .and_then(|process| process.backlog.take());
        backlog.into_iter().flatten().for_each(|event| self.feed(at, event));
    }

    /// Cuts the paths between two groups of hosts.
    pub fn partition(&mut self, these: &[usize], those: &[usize], span: u64) {
        self.log(|| {
            format!(
                "FAULT hosts {these:?} and {those:?} are partitioned for {} ms",
                span / MS
            )
        });
        let pairs = these.iter().flat_map(|a| those.iter().map(move |b| (*a, *b)));
        let pairs: Vec<_> = pairs.filter(|(a, b)| a != b).collect();
        // Blocking one direction is enough, because these simulations always require both to be open.
        pairs.iter().for_each(|(a, b)| self.network.block(*a, *b));
        self.after(span, Timer::Reconnect(pairs));
    }

    /// Cuts a group of hosts off from all others.
    pub fn isolate(&mut self, hosts: &[usize], span: u64) {
        let others: Vec<usize> = (0..self.network.hosts).filter(|host| !hosts.contains(host)).collect();
        self.partition(hosts, &others, span);
    }

    /// A random duration: half are shorter than the failure detectors' timeouts.
    pub(crate) fn span(&mut self) -> Micros {
        let longest = if self.rng.chance(500) { SECOND } else { 8 * SECOND };
        self.rng.range(longest / 10, longest)
    }
}
