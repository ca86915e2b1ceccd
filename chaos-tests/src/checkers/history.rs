//! Checks the reads of a counter that one writer increments.

use quorate_model::Moment;

/// An acknowledged write.
#[derive(Debug, Clone, Copy)]
pub struct CounterWrite {
    /// The value written.
    pub value: u64,
    /// When the client had the OK.
    pub acknowledged: Moment,
}

/// A completed read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CounterRead {
    /// When the client sent it.
    pub began: Moment,
    /// The value returned.
    pub value: u64,
}

/// The reads that miss a write acknowledged before they began. `writes` are in order.
#[must_use]
pub fn stale_reads(writes: &[CounterWrite], reads: &[CounterRead]) -> Vec<CounterRead> {
    let is_stale = |read: &CounterRead| {
        let before = writes.partition_point(|write| write.acknowledged < read.began);
        writes[..before].last().is_some_and(|write| read.value < write.value)
    };
    reads.iter().copied().filter(is_stale).collect()
}

/// The reads of one session that return less than the read before.
#[must_use]
pub fn regressed_reads(reads: &[CounterRead]) -> Vec<CounterRead> {
    let regressed = reads.windows(2).filter(|pair| pair[1].value < pair[0].value);
    regressed.map(|pair| pair[1]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_and_regressed_reads_are_found_and_concurrent_ones_allowed() {
        let writes = [(1, 10), (2, 20)].map(|(value, at)| CounterWrite {
            value,
            acknowledged: Moment::from_micros(at),
        });
        let reads = [(0, 5), (2, 15), (1, 16), (1, 21), (2, 22)].map(|(value, at)| CounterRead {
            value,
            began: Moment::from_micros(at),
        });
        assert_eq!(stale_reads(&writes, &reads), [reads[3]]);
        assert_eq!(regressed_reads(&reads), [reads[2]]);
    }
}
