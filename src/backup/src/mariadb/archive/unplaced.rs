//! Finds the transactions that may precede a restore's target time, although that cannot be shown. No IO.
//!
//! The binlog dates a transaction only to the second. One that lies between the two heartbeats around the target, and
//! has the target's second, may have been committed on either side of it.

use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;

use super::timeline::Mark;

/// Heartbeats end four runs a second. More come only from forged timestamps.
const RUNS_MAX: usize = 1024;
/// A run can start with a transaction that took this long.
const EARLIER_MS: u64 = 2000;

/// The runs of consecutive transactions around one time, each as its predecessor and its last.
#[derive(Debug)]
pub(super) struct Unplaced {
    time: UnixMillis,
    runs: Vec<(Gtid, Gtid)>,
}

impl Unplaced {
    pub(super) const fn new(time: UnixMillis) -> Self {
        Self { time, runs: Vec::new() }
    }

    pub(super) fn push(&mut self, mark: Mark) {
        let is_later = mark.before.0 > self.time.0 + 1000;
        if mark.heartbeat.is_some() || is_later {
            return;
        }
        let can_start = mark.before.0 + EARLIER_MS > self.time.0 && self.runs.len() < RUNS_MAX;
        match self.runs.last_mut() {
            Some((_, last)) if *last == mark.previous => *last = mark.gtid,
            _ if can_start => self.runs.push((mark.previous, mark.gtid)),
            _ => {}
        }
    }

    /// The last of those that directly follow the `resolved` transaction, if there are any.
    pub(super) fn after(&self, resolved: Gtid) -> Option<Gtid> {
        let mut runs = self.runs.iter();
        let run = runs.find(|(previous, last)| (previous.seq..last.seq).contains(&resolved.seq));
        run.map(|(_, last)| *last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_transactions_of_the_targets_second_before_the_next_heartbeat_are_in_doubt() {
        let gtid = |seq: u64| format!("0-1-{seq}").parse::<Gtid>().unwrap();
        let mut unplaced = Unplaced::new(UnixMillis(10_600));
        // Each is a heartbeat or not, and has the end of its second.
        let marks = [
            (false, 10),
            (true, 11),
            (false, 11),
            (false, 11),
            (true, 11),
            (true, 11),
            (false, 12),
        ];
        for (seq, (is_heartbeat, second)) in (1..).zip(marks) {
            unplaced.push(Mark {
                gtid: gtid(seq),
                previous: gtid(seq - 1),
                heartbeat: is_heartbeat.then_some(UnixMillis(0)),
                before: UnixMillis(second * 1000),
            });
        }
        let found = [1, 2, 3, 4, 5, 6].map(|seq| unplaced.after(gtid(seq)).map(|it| it.seq));
        assert_eq!(found, [None, Some(4), Some(4), None, None, None]);
    }
}
