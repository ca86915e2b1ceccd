//! What happened to the servers, for `quorate events`. It is kept apart from the repairs, so that a server that flaps pushes none out.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_api::clock::Clock;
use quorate_api::rest::{RepairView, TroubleView};
use quorate_planner::seaweedfs::{Change, Ongoing};

/// Incidents that are remembered.
const INCIDENTS_MAX: usize = 50;

/// Shared by the looks and the guard.
#[derive(Debug, Default)]
pub(super) struct Incidents(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    ongoing: Ongoing,
    /// Newest last.
    told: VecDeque<RepairView>,
}

impl Incidents {
    /// Takes in a look, and returns all incidents. Every supervisor sees the same, so only the one that `leads` tells it.
    pub(super) fn looked(&self, troubles: &[TroubleView], is_whole: bool, leads: bool) -> Vec<RepairView> {
        let found = troubles.iter().map(|it| (it.code.as_str(), it.problem.as_str()));
        let mut known = self.known();
        let changes = known.ongoing.note(&found.collect(), is_whole, Clock.now());
        for change in changes.into_iter().filter(|_| leads) {
            match change {
                Change::Began { code, problem } => known.tell(problem, format!("reported as {code}")),
                Change::Ended { code, lasted } => {
                    known.tell(format!("{code} is over"), format!("it lasted {} s", lasted.as_secs()));
                }
            }
        }
        known.told.iter().cloned().collect()
    }

    /// Supervisors and masters have agreed that this volume server is silent.
    pub(super) fn fenced(&self, server: &str) {
        let problem = format!("supervisors and masters get no answer from the volume server {server}");
        let step = "fence it, as far as other volumes can take the writes";
        self.known().tell(problem, step.to_owned());
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    fn tell(&mut self, problem: String, step: String) {
        if self.told.len() == INCIDENTS_MAX {
            self.told.pop_front();
        }
        self.told.push_back(RepairView {
            at_unix_ms: Clock.unix().0,
            problem,
            steps: vec![step],
            failed: None,
        });
    }
}
