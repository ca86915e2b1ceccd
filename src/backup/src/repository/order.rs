//! The order of snapshots, and the choice of one by its time. No IO and no clock.
//!
//! Inputs: the snapshots' times, in the order in which they were committed. Rule: a time is *trusted* if every longest
//! ascending series of times contains it. Any other snapshot was taken at some time between its trusted neighbours.

use std::ops::Range;

use quorate_model::UnixMillis;

/// The snapshot for a target time, by its index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Choice {
    /// All are later.
    None,
    One(usize),
    /// It is one of these, or all are later.
    Ambiguous(Range<usize>),
}

/// Whether each time is trusted.
pub(crate) fn trusted(times: &[UnixMillis]) -> Vec<bool> {
    let ending = longest_series(times.iter().copied());
    let mut starting = longest_series(times.iter().rev().map(std::cmp::Reverse));
    starting.reverse();
    let longest = ending.iter().copied().max().unwrap_or_default();
    let is_in_longest = |at: usize| ending[at] + starting[at] - 1 == longest;
    let mut rivals = vec![0_usize; longest + 1];
    for at in (0..times.len()).filter(|at| is_in_longest(*at)) {
        rivals[ending[at]] += 1;
    }
    (0..times.len())
        .map(|at| is_in_longest(at) && rivals[ending[at]] == 1)
        .collect()
}

/// For each value, the length of the longest ascending series that ends with it.
fn longest_series<T: Ord>(values: impl Iterator<Item = T>) -> Vec<usize> {
    // The lowest last value of a series of each length.
    let mut ends = Vec::new();
    let lengths = values.map(|value| {
        let at = ends.partition_point(|end| *end <= value);
        match ends.get_mut(at) {
            Some(end) => *end = value,
            None => ends.push(value),
        }
        at + 1
    });
    lengths.collect()
}

/// The last snapshot that was taken at or before `target`. A snapshot's exact time always selects it.
pub(crate) fn choose(times: &[UnixMillis], target: UnixMillis) -> Choice {
    if let Some(exact) = times.iter().rposition(|time| *time == target) {
        return Choice::One(exact);
    }
    let trusted = trusted(times);
    let before = (0..times.len()).rfind(|at| trusted[*at] && times[*at] < target);
    let after = (0..times.len()).find(|at| trusted[*at] && times[*at] > target);
    let candidates = before.unwrap_or_default()..after.unwrap_or(times.len());
    match before {
        None if candidates.is_empty() => Choice::None,
        Some(only) if candidates.len() == 1 => Choice::One(only),
        _ => Choice::Ambiguous(candidates),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_targets_beside_a_misdated_snapshot_are_ambiguous() {
        for (times, target, expected) in [
            (&[10, 20, 30][..], 5, Choice::None),
            (&[10, 20, 30], 25, Choice::One(1)),
            (&[10, 900, 30, 40], 25, Choice::Ambiguous(0..2)),
            (&[10, 900, 30, 40], 35, Choice::One(2)),
            (&[10, 900, 30, 40], 900, Choice::One(1)),
            (&[10, 900, 30, 40], 950, Choice::One(3)),
            (&[10, 900, 30], 35, Choice::Ambiguous(0..3)),
            (&[10, 20, 1, 40], 15, Choice::One(0)),
            (&[10, 20, 1, 40], 35, Choice::Ambiguous(1..3)),
            (&[10, 20, 1, 40], 5, Choice::None),
        ] {
            let times = Vec::from_iter(times.iter().copied().map(UnixMillis));
            assert_eq!(choose(&times, UnixMillis(target)), expected, "{times:?} {target}");
        }
    }
}
