//! Reads the status flags and tracked variables of an OK packet.

use quorate_model::mariadb::Gtid;

const IN_TRANSACTION: u16 = 0x0001;
const NO_BACKSLASH_ESCAPES: u16 = 0x0200;
const SESSION_STATE_CHANGED: u16 = 0x4000;
const SESSION_TRACK_SYSTEM_VARIABLES: u8 = 0;

/// The fields that matter for durability. Variables are present only if the session tracks them, as the router's sessions do.
#[derive(Debug, Default)]
pub(super) struct OkPacket {
    pub(super) in_transaction: bool,
    pub(super) no_backslash_escapes: bool,
    pub(super) last_gtid: Option<Gtid>,
    pub(super) binlog_disabled: bool,
}

impl OkPacket {
    pub(super) fn parse(payload: &[u8]) -> Option<Self> {
        let mut rest = payload.strip_prefix(&[0])?;
        let _affected_rows = integer(&mut rest)?;
        let _insert_id = integer(&mut rest)?;
        let (&[low, high, _, _], rest) = rest.split_first_chunk()?;
        let status = u16::from_le_bytes([low, high]);
        let mut packet = Self {
            in_transaction: status & IN_TRANSACTION != 0,
            no_backslash_escapes: status & NO_BACKSLASH_ESCAPES != 0,
            ..Self::default()
        };
        if status & SESSION_STATE_CHANGED != 0 {
            packet.read_variables(rest);
        }
        Some(packet)
    }

    fn read_variables(&mut self, mut rest: &[u8]) -> Option<()> {
        let _info = string(&mut rest)?;
        // If the default database is in ucs2, utf16 or utf32, the server pads the length to one character.
        while let [0, unpadded @ ..] = rest {
            rest = unpadded;
        }
        let mut changes = string(&mut rest)?;
        while let Some(&kind) = changes.split_off_first() {
            let mut change = string(&mut changes)?;
            if kind != SESSION_TRACK_SYSTEM_VARIABLES {
                continue;
            }
            match (string(&mut change)?, string(&mut change)?) {
                (b"last_gtid", value) => self.last_gtid = std::str::from_utf8(value).ok()?.parse().ok(),
                (b"sql_log_bin", value) => self.binlog_disabled = value == b"OFF",
                _ => {}
            }
        }
        Some(())
    }
}

fn integer(rest: &mut &[u8]) -> Option<u64> {
    let width = match *rest.split_off_first()? {
        0xfc => 2,
        0xfd => 3,
        0xfe => 8,
        value => return Some(value.into()),
    };
    let bytes = rest.split_off(..width)?.iter().rev();
    Some(bytes.fold(0, |value, byte| value << 8 | u64::from(*byte)))
}

fn string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::try_from(integer(rest)?).ok()?;
    rest.split_off(..len)
}
