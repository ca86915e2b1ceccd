//! The format description, which starts every file. These functions take the whole event, with its header.
//!
//! ```text
//! header 19 │ format 2 │ server version 50 │ created 4 │ header size 1 │ post-header sizes │ algorithm 1 │ CRC32 4
//! ```
//!
//! It has room for a checksum even if the algorithm is "none".

use std::ops::Range;

use crate::checksum::{self, CHECKSUM_BYTES};
use crate::header::clear_in_use;

const SERVER_VERSION: Range<usize> = 21..71;
/// The server's start time, in its first file only. It makes a replica drop its temporary tables.
const CREATED: Range<usize> = 71..75;
/// Everything before the post-header sizes.
const FIXED_BYTES: usize = 76;
const ALGORITHM_CRC32: u8 = 1;

/// Whether the event is longer than its fixed part, as every one from a server is.
pub const fn exceeds_fixed_part(event: &[u8]) -> bool {
    event.len() > FIXED_BYTES
}

/// Whether the following events end with a checksum.
pub fn declares_checksums(event: &[u8]) -> bool {
    checksum::strip(event).last() == Some(&ALGORITHM_CRC32)
}

/// The server's version, padded with zeros.
pub fn server_version(event: &[u8]) -> Option<&[u8]> {
    event.get(SERVER_VERSION)
}

/// A copy that a server can apply without side effects: it has no in-use flag and no start time. `None` if the event is
/// too short.
pub fn without_side_effects(event: &[u8]) -> Option<Vec<u8>> {
    let mut copy = event.split_last_chunk::<CHECKSUM_BYTES>()?.0.to_vec();
    clear_in_use(&mut copy);
    copy.get_mut(CREATED)?.fill(0);
    copy.extend(checksum::of(&copy));
    Some(copy)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open_file(algorithm: u8) -> Vec<u8> {
        let mut event = vec![0; 100];
        (event[4], event[17], event[95]) = (15, 1, algorithm);
        event[21..28].copy_from_slice(b"10.11.9");
        event[71..76].fill(19);
        event
    }

    #[test]
    fn the_algorithm_precedes_the_checksum() {
        assert!(declares_checksums(&open_file(1)));
        assert!(!declares_checksums(&open_file(0)) && !declares_checksums(&[1; 4]));
        assert!(exceeds_fixed_part(&[0; 19 + 58]) && !exceeds_fixed_part(&[0; 19 + 57]));
        assert!(server_version(&open_file(1)).unwrap().starts_with(b"10.11.9\0"));
    }

    #[test]
    fn a_copy_loses_only_the_flag_and_the_start_time() {
        let mut expected = open_file(1);
        expected[17] = 0;
        expected[71..75].fill(0);
        let copy = without_side_effects(&open_file(1)).unwrap();
        assert_eq!(checksum::verified(&copy), Some(&expected[..96]));
        assert_eq!(without_side_effects(&expected[..78]), None);
    }
}
