//! Values and statements whose sizes lie around buffer boundaries.

use quorate_chaos::wire::{PART_MAX, command};
use rand::RngExt as _;
use rand::rngs::StdRng;

/// The first two-byte length of the protocol, then the buffer sizes of the agent, the router and TLS.
pub(super) const BOUNDARIES: [usize; 7] = [251, 2 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20];

/// A size within a few header lengths of one of the boundaries up to `max`.
pub(super) fn near_boundary(rng: &mut StdRng, max: usize) -> usize {
    let count = BOUNDARIES.partition_point(|boundary| *boundary <= max);
    BOUNDARIES[rng.random_range(0..count)] - 9 + rng.random_range(0..12)
}

/// Letters with a prime period, so that a misplaced buffer changes them.
pub(super) fn letters(rng: &mut StdRng, length: usize) -> String {
    let period: String = (0..61).map(|_| rng.random_range('a'..='z')).collect();
    let mut text = period.repeat(length / period.len() + 1);
    text.truncate(length);
    text
}

/// A statement whose packet has a payload of exactly `size` bytes.
pub(super) fn large_request(rng: &mut StdRng, size: usize) -> String {
    format!(
        "SELECT CRC32('{}') v",
        letters(rng, size - "SELECT CRC32('') v".len() - 1)
    )
}

/// A statement that returns a value of `size` bytes.
pub(super) fn large_reply(rng: &mut StdRng, size: usize) -> String {
    format!("SELECT RPAD(_binary'', {size}, _binary'{}') v", letters(rng, 61))
}

/// A read, write, error or transaction boundary. Only row `id` is used.
pub(super) fn statement(rng: &mut StdRng, id: usize, max: usize) -> String {
    let size = near_boundary(rng, max);
    match rng.random_range(0..12) {
        0 | 1 => large_request(rng, size),
        2 | 3 => large_reply(rng, size),
        4 => format!("REPLACE INTO pacing VALUES ({id}, '{}')", letters(rng, size)),
        5 | 6 => format!("SELECT body FROM pacing WHERE id = {id}"),
        7 => format!("SELECT seq FROM seq_1_to_{}", rng.random_range(248..260)),
        8 => format!("{}; SELECT missing FROM pacing", large_reply(rng, size)),
        9 => "BEGIN".to_owned(),
        10 => "COMMIT".to_owned(),
        _ => "ROLLBACK".to_owned(),
    }
}

/// The `COM_QUERY` packet of a statement.
pub(super) fn packet(sql: &str) -> Vec<u8> {
    assert!(sql.len() + 1 < PART_MAX);
    [
        &(sql.len() + 1).to_le_bytes()[..3],
        &[0, command::QUERY],
        sql.as_bytes(),
    ]
    .concat()
}
