//! Sets of hash slots.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The number of hash slots in a cluster.
pub const SLOTS: u16 = 16_384;

/// A set of hash slots, formatted as Redis does: `0-5460 5462`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SlotSet {
    /// Inclusive ranges, sorted, neither overlapping nor adjacent.
    ranges: Vec<(u16, u16)>,
}

/// The text is not a valid slot range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseSlotsError(String);

impl fmt::Display for ParseSlotsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` is not a slot range between 0 and {}", self.0, SLOTS - 1)
    }
}

impl std::error::Error for ParseSlotsError {}

impl SlotSet {
    /// Every slot.
    #[must_use]
    pub fn all() -> Self {
        Self {
            ranges: vec![(0, SLOTS - 1)],
        }
    }

    /// Adds a range, ignoring any part beyond the last slot.
    pub fn insert(&mut self, range: RangeInclusive<u16>) {
        let (mut first, mut last) = (*range.start(), (*range.end()).min(SLOTS - 1));
        if first > last {
            return;
        }
        // Merge the ranges that overlap the new one or are adjacent to it.
        let from = self.ranges.partition_point(|(_, end)| end.saturating_add(1) < first);
        let to = self
            .ranges
            .partition_point(|(start, _)| *start <= last.saturating_add(1));
        if let Some(touched) = self.ranges.get(from..to)
            && let (Some((start, _)), Some((_, end))) = (touched.first(), touched.last())
        {
            first = first.min(*start);
            last = last.max(*end);
        }
        self.ranges.splice(from..to, [(first, last)]);
    }

    /// The ranges, in order.
    pub fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u16>> + '_ {
        self.ranges.iter().map(|(first, last)| *first..=*last)
    }

    /// Each slot, in order.
    pub fn iter(&self) -> impl Iterator<Item = u16> + '_ {
        self.ranges().flatten()
    }

    /// The number of slots.
    #[must_use]
    pub fn len(&self) -> usize {
        self.ranges().map(|range| range.len()).sum()
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Whether the set contains `slot`.
    #[must_use]
    pub fn contains(&self, slot: u16) -> bool {
        let at = self.ranges.partition_point(|(_, last)| *last < slot);
        self.ranges.get(at).is_some_and(|(first, _)| *first <= slot)
    }
}

impl FromIterator<u16> for SlotSet {
    fn from_iter<T: IntoIterator<Item = u16>>(slots: T) -> Self {
        let mut set = Self::default();
        for slot in slots {
            match set.ranges.last_mut() {
                // Slots nearly always arrive in order, which needs no search.
                Some((_, last)) if last.checked_add(1) == Some(slot) && slot < SLOTS => *last = slot,
                _ => set.insert(slot..=slot),
            }
        }
        set
    }
}

impl fmt::Display for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, (first, last)) in self.ranges.iter().enumerate() {
            let space = if nth > 0 { " " } else { "" };
            if first == last {
                write!(f, "{space}{first}")?;
            } else {
                write!(f, "{space}{first}-{last}")?;
            }
        }
        Ok(())
    }
}

impl FromStr for SlotSet {
    type Err = ParseSlotsError;

    fn from_str(text: &str) -> Result<Self, ParseSlotsError> {
        let mut set = Self::default();
        for part in text.split_ascii_whitespace() {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            match (first.parse::<u16>(), last.parse::<u16>()) {
                (Ok(first), Ok(last)) if first <= last && last < SLOTS => set.insert(first..=last),
                _ => return Err(ParseSlotsError(part.to_owned())),
            }
        }
        Ok(set)
    }
}

impl TryFrom<String> for SlotSet {
    type Error = ParseSlotsError;

    fn try_from(text: String) -> Result<Self, ParseSlotsError> {
        text.parse()
    }
}

impl From<SlotSet> for String {
    fn from(slots: SlotSet) -> Self {
        slots.to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn text_that_is_no_slot_is_refused() {
        for text in ["16384", "5-4", "x", "1-", "-", "0-16384", "70000"] {
            assert!(text.parse::<SlotSet>().is_err(), "{text}");
        }
        assert_eq!("3 1-2 7".parse::<SlotSet>().unwrap().to_string(), "1-3 7");
    }

    proptest! {
        #[test]
        fn it_is_a_set(ranges in prop::collection::vec((0..SLOTS, 0_u16..300), 0..12)) {
            let (mut set, mut plain) = (SlotSet::default(), BTreeSet::new());
            for (first, more) in ranges {
                let last = first.saturating_add(more);
                set.insert(first..=last);
                plain.extend(first..=last.min(SLOTS - 1));
            }
            prop_assert!(set.iter().eq(plain.iter().copied()));
            prop_assert_eq!(set.len(), plain.len());
            prop_assert_eq!(set.to_string().parse::<SlotSet>().unwrap(), set.clone());
            prop_assert_eq!(plain.iter().copied().collect::<SlotSet>(), set.clone());
            for slot in [0, 1, 5000, SLOTS - 1] {
                prop_assert_eq!(set.contains(slot), plain.contains(&slot));
            }
        }
    }
}
