//! The GTID event that starts each event group, and the GTID list at the start of each file.

use quorate_model::mariadb::Gtid;

use crate::fields::{DecodeError, Fields};

const STANDALONE: u8 = 1;
const HAS_COMMIT_ID: u8 = 2;
const TRANSACTIONAL: u8 = 4;
const DDL: u8 = 32;
/// The prepared and the completed half.
const XA: u8 = 64 | 128;
/// In the extra flags: the start, commit and rollback of an ALTER.
const TWO_PHASE_ALTER: u8 = 2 | 4 | 8;
const COMMIT_ID_BYTES: usize = 8;
/// The upper four bits of a list's count are flags.
const COUNT_MASK: u32 = 0x0fff_ffff;

/// The start of a transaction or of a standalone statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GtidEvent {
    /// The group's GTID.
    pub gtid: Gtid,
    flags: u8,
    /// The byte after the commit id, or 0. It holds the extra flags unless the group is XA, whose XID comes first.
    extra_flags: u8,
}

impl GtidEvent {
    /// The size of the sequence number, domain and flags.
    pub const FIXED_BYTES: usize = 13;

    /// Decodes a body. `server` is from the header.
    pub fn parse(server: u32, body: &[u8]) -> Result<Self, DecodeError> {
        let mut fields = Fields(body);
        let (seq, domain, flags) = (fields.u64()?, fields.u32()?, fields.u8()?);
        let extra_at = if flags & HAS_COMMIT_ID == 0 { 0 } else { COMMIT_ID_BYTES };
        Ok(Self {
            gtid: Gtid { domain, server, seq },
            flags,
            extra_flags: fields.rest().get(extra_at).copied().unwrap_or_default(),
        })
    }

    /// Whether the group is one statement, without a COMMIT.
    pub const fn is_standalone(self) -> bool {
        self.flags & STANDALONE != 0
    }

    /// Whether the group changes only transactional tables.
    pub const fn is_transactional(self) -> bool {
        self.flags & TRANSACTIONAL != 0
    }

    /// Whether the group contains DDL.
    pub const fn is_ddl(self) -> bool {
        self.flags & DDL != 0
    }

    /// Whether the group is one half of a two-phase XA transaction.
    pub const fn is_xa(self) -> bool {
        self.flags & XA != 0
    }

    /// Whether the group is one phase of an ALTER under `binlog_alter_two_phase`.
    pub const fn is_two_phase_alter(self) -> bool {
        !self.is_xa() && self.extra_flags & TWO_PHASE_ALTER != 0
    }
}

/// Decodes the body of a GTID list.
pub fn gtid_list(body: &[u8]) -> Result<Vec<Gtid>, DecodeError> {
    let mut fields = Fields(body);
    let count = fields.u32()? & COUNT_MASK;
    (0..count)
        .map(|_| {
            let (domain, server, seq) = (fields.u32()?, fields.u32()?, fields.u64()?);
            Ok(Gtid { domain, server, seq })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GTID: Gtid = Gtid {
        domain: 2,
        server: 11,
        seq: 7,
    };

    fn event(flags: u8, rest: &[u8]) -> GtidEvent {
        GtidEvent::parse(11, &[&[7, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, flags][..], rest].concat()).unwrap()
    }

    #[test]
    fn each_flag_has_its_own_bit() {
        assert_eq!(event(0, &[]).gtid, GTID);
        let bits = |is_set: fn(GtidEvent) -> bool| Vec::from_iter((0..8).filter(|bit| is_set(event(1 << bit, &[]))));
        assert_eq!(bits(GtidEvent::is_standalone), [0]);
        assert_eq!(bits(GtidEvent::is_transactional), [2]);
        assert_eq!(bits(GtidEvent::is_ddl), [5]);
        assert_eq!(bits(GtidEvent::is_xa), [6, 7]);
        assert_eq!(
            GtidEvent::parse(11, &[0; GtidEvent::FIXED_BYTES - 1]),
            Err(DecodeError::ShortField)
        );
    }

    #[test]
    fn extra_flags_follow_the_commit_id() {
        assert!(event(0, &[2]).is_two_phase_alter());
        assert!(event(HAS_COMMIT_ID, &[0, 0, 0, 0, 0, 0, 0, 0, 4]).is_two_phase_alter());
        assert!(!event(HAS_COMMIT_ID, &[2; 8]).is_two_phase_alter());
        assert!(!event(64, &[2]).is_two_phase_alter());
    }

    #[test]
    fn a_list_ignores_its_flags_and_needs_all_its_entries() {
        let mut body = [1, 0, 0, 0x10, 2, 0, 0, 0, 11, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(gtid_list(&body), Ok(vec![GTID]));
        body[..4].fill(0xff);
        assert_eq!(gtid_list(&body), Err(DecodeError::ShortField));
    }
}
