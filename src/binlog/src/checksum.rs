//! The CRC32 at the end of an event, which covers its header and body.

use crate::code;
use crate::header::{Header, clear_in_use};

/// The size of a checksum.
pub const CHECKSUM_BYTES: usize = 4;

/// The checksum of an event that is read in pieces.
#[derive(Debug, Default)]
pub struct Hasher(crc32fast::Hasher);

impl Hasher {
    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The checksum, as it is stored.
    pub fn finish(self) -> [u8; CHECKSUM_BYTES] {
        self.0.finalize().to_le_bytes()
    }
}

/// The checksum of a header and body, as it is stored.
pub fn of(covered: &[u8]) -> [u8; CHECKSUM_BYTES] {
    crc32fast::hash(covered).to_le_bytes()
}

/// The event without its checksum; `None` if the checksum is wrong.
pub fn verified(event: &[u8]) -> Option<&[u8]> {
    let (covered, stored) = event.split_last_chunk()?;
    let computed = if Header::code_of(covered) == Some(code::FORMAT_DESCRIPTION) {
        let mut closed = covered.to_vec();
        clear_in_use(&mut closed);
        of(&closed)
    } else {
        of(covered)
    };
    (computed == *stored).then_some(covered)
}

/// Removes the checksum from the end without verifying it. A shorter input becomes empty.
pub fn strip(bytes: &[u8]) -> &[u8] {
    bytes
        .split_last_chunk::<CHECKSUM_BYTES>()
        .map_or(&[], |(covered, _)| covered)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(code: u8) -> Vec<u8> {
        let mut event = vec![0; 30];
        event[4] = code;
        event.extend(of(&event));
        event
    }

    #[test]
    fn the_checksum_is_a_little_endian_crc32() {
        let mut hasher = Hasher::default();
        hasher.update(b"1234");
        hasher.update(b"56789");
        assert_eq!([of(b"123456789"), hasher.finish()], [[0x26, 0x39, 0xf4, 0xcb]; 2]);
        assert_eq!((strip(b"abCRC4"), strip(b"abc")), (&b"ab"[..], &b""[..]));
    }

    #[test]
    fn only_the_in_use_flag_of_a_format_description_may_change() {
        for code in [code::QUERY, code::FORMAT_DESCRIPTION] {
            let event = event(code);
            assert_eq!(verified(&event), Some(&event[..30]));
            for bit in 0..event.len() * 8 {
                let mut changed = event.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                let is_in_use_flag = code == code::FORMAT_DESCRIPTION && bit == 17 * 8;
                assert_eq!(verified(&changed).is_some(), is_in_use_flag, "{code}: {bit}");
            }
        }
        assert_eq!(verified(&[0; 3]), None);
    }
}
