//! Maps keys to hash slots.

use super::SLOTS;

/// The lookup table for CRC-16/XMODEM.
static REMAINDERS: [u16; 256] = remainders();

#[expect(
    clippy::indexing_slicing,
    reason = "a table of 256 for every value of a byte, made while compiling"
)]
#[expect(clippy::cast_possible_truncation, reason = "counts to 255")]
const fn remainders() -> [u16; 256] {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let mut value = (byte as u16) << 8;
        let mut bit = 0;
        while bit < 8 {
            value = if value & 0x8000 == 0 {
                value << 1
            } else {
                (value << 1) ^ 0x1021
            };
            bit += 1;
        }
        table[byte] = value;
        byte += 1;
    }
    table
}

/// The hash slot of a key. If the key has a non-empty hash tag (`{…}`), only the tag is hashed, so that related keys
/// can share a slot.
#[inline]
#[must_use]
pub fn key_slot(key: &[u8]) -> u16 {
    let hash_tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let rest = key.get(open + 1..)?;
        let close = rest.iter().position(|byte| *byte == b'}').filter(|close| *close > 0)?;
        rest.get(..close)
    });
    let bytes = hash_tag.unwrap_or(key).iter();
    let crc = bytes.fold(0_u16, |crc, byte| {
        let [high, _] = crc.to_be_bytes();
        let remainder = REMAINDERS.get(usize::from(high ^ byte)).copied().unwrap_or_default();
        (crc << 8) ^ remainder
    });
    crc % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From `CLUSTER KEYSLOT`.
    #[test]
    fn slots_are_those_of_redis() {
        for (key, expected) in [
            ("", 0),
            ("123456789", 12739),
            ("foo", 12182),
            ("{foo}.bar", 12182),
            ("a{foo}{bar}", 12182),
            ("{}foo", 9500),
            ("foo{", 7673),
        ] {
            assert_eq!(key_slot(key.as_bytes()), expected, "{key}");
        }
    }
}
