//! The start of a file, and the header of every event.
//!
//! ```text
//! timestamp 4 │ type 1 │ server id 4 │ size 4 │ end position 4 │ flags 2
//! ```

/// The first bytes of every binlog and relay log file.
pub const MAGIC: [u8; 4] = *b"\xfebin";
/// The size of an event's header.
pub const HEADER_BYTES: usize = 19;

const CODE_OFFSET: usize = 4;
const FLAGS_OFFSET: usize = 17;
/// `LOG_EVENT_BINLOG_IN_USE_F`
const IN_USE: u8 = 1;
/// `LOG_EVENT_THREAD_SPECIFIC_F`
const THREAD_SPECIFIC: u16 = 4;
/// `LOG_EVENT_SUPPRESS_USE_F`
const SUPPRESS_USE: u16 = 8;

/// An event's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// When the statement started, in Unix seconds.
    pub seconds: u32,
    /// The event's [type](crate::code).
    pub code: u8,
    /// The id of the server that first logged the event.
    pub server: u32,
    /// The event's declared size, including header and checksum. It is not validated.
    pub size: u32,
    flags: u16,
}

impl Header {
    /// Decodes a header.
    pub const fn parse(bytes: &[u8; HEADER_BYTES]) -> Self {
        let [t0, t1, t2, t3, code, i0, i1, i2, i3, s0, s1, s2, s3, .., f0, f1] = *bytes;
        Self {
            seconds: u32::from_le_bytes([t0, t1, t2, t3]),
            code,
            server: u32::from_le_bytes([i0, i1, i2, i3]),
            size: u32::from_le_bytes([s0, s1, s2, s3]),
            flags: u16::from_le_bytes([f0, f1]),
        }
    }

    /// An event's header and everything after it; `None` if the header is incomplete.
    pub fn split(event: &[u8]) -> Option<(Self, &[u8])> {
        let (header, rest) = event.split_first_chunk()?;
        Some((Self::parse(header), rest))
    }

    /// An event's type alone.
    pub fn code_of(event: &[u8]) -> Option<u8> {
        event.get(CODE_OFFSET).copied()
    }

    /// Whether the statement used the state of its session, usually a temporary table.
    pub const fn is_thread_specific(self) -> bool {
        self.flags & THREAD_SPECIFIC != 0
    }

    /// Whether the statement runs without selecting the event's schema.
    pub const fn suppresses_use(self) -> bool {
        self.flags & SUPPRESS_USE != 0
    }
}

/// Clears the flag that marks a file as open, in its format description. The checksum is computed without it.
pub fn clear_in_use(event: &mut [u8]) {
    if let Some(flags) = event.get_mut(FLAGS_OFFSET) {
        *flags &= !IN_USE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_read_at_their_offsets() {
        let event = [1, 2, 0, 0, 162, 3, 4, 0, 0, 5, 6, 0, 0, 9, 9, 9, 9, 8, 0, 77];
        let (header, rest) = Header::split(&event).unwrap();
        assert_eq!(
            (header.seconds, header.code, header.server, header.size),
            (0x0201, 162, 0x0403, 0x0605)
        );
        assert!(header.suppresses_use() && !header.is_thread_specific());
        assert_eq!(rest, [77]);
        assert_eq!(Header::code_of(&event), Some(162));
        assert_eq!(Header::split(&event[..HEADER_BYTES - 1]), None);
    }
}
