//! Parses the OK and ERR packets that end a result, and rewrites them for the client.

use super::super::capabilities::TrackingLevel;
use super::super::ok::{EOF, EofPacket, ErrPacket, OkPacket, Status};
use super::super::packet::{Malformed, put_lenenc, put_string};
use super::super::track::Entry;
use super::run::ChunkCursor;
use super::{Change, End, Reply, State};

/// Separators that are hashed, with the row count, before an OK's or ERR's fields. With length-prefixed fields, this
/// makes the hashed input unambiguous.
const OK_MARK: u64 = 0xffff_ffff_0000_0000;
const ERR_MARK: u64 = 0xffff_ffff_0000_00ff;

impl Reply {
    /// Handles an OK packet, at the start of a result or in place of an EOF.
    pub(super) fn ok(&mut self, cursor: &mut ChunkCursor<'_>, length: u32, sequence: u8) -> Result<bool, Malformed> {
        let Some(payload) = Self::complete_payload(cursor, length)? else {
            return Ok(false);
        };
        let ok = OkPacket::parse(payload, true)?;
        let as_eof = payload.first() == Some(&EOF) && !self.protocol.deprecate_eof;
        self.record_ok(&ok)?;
        let more = self.allows_result_sets && ok.status.any(Status::MORE_RESULTS);
        if as_eof {
            let eof = EofPacket {
                warnings: ok.warnings,
                status: self.client_status(ok.status),
            };
            put_tracked(&ok, self.protocol.tracking, &mut self.outcome.pending_tracking);
            cursor.replace(length, sequence.wrapping_add(self.sequence_shift), |_, out| {
                out.extend_from_slice(&eof.payload());
            });
            self.advance_sequence(sequence);
        } else if self.must_rewrite(&ok) {
            let (track, pending_tracking) = (
                self.protocol.tracking,
                std::mem::take(&mut self.outcome.pending_tracking),
            );
            let client_sequence = sequence.wrapping_add(self.sequence_shift);
            cursor.replace(length, client_sequence, |payload, out| {
                rewrite(payload, track, &pending_tracking, out);
            });
            self.advance_sequence(sequence);
        } else {
            self.forward_packet(cursor, length, sequence);
        }
        self.state = if more { State::Head } else { State::Done };
        Ok(more)
    }

    /// Handles an ERR packet, which ends the reply at any point.
    pub(super) fn error(&mut self, cursor: &mut ChunkCursor<'_>, length: u32, sequence: u8) -> Result<bool, Malformed> {
        let Some(payload) = Self::complete_payload(cursor, length)? else {
            return Ok(false);
        };
        let error = ErrPacket::parse(payload)?;
        self.outcome.end = End::Err {
            code: error.code,
            sqlstate: error.sqlstate,
        };
        if self.is_internal {
            self.outcome.message = Some(String::from_utf8_lossy(error.message).into());
        }
        if let Some(checksum) = &mut self.checksum {
            checksum.number(ERR_MARK);
            checksum.number(self.outcome.rows);
            checksum.number(u64::from(error.code));
            checksum.write(&error.sqlstate);
            checksum.number(error.message.len() as u64);
            checksum.write(error.message);
        }
        self.forward_packet(cursor, length, sequence);
        self.state = State::Done;
        Ok(false)
    }

    /// The status flags of the current OK packet, if it is complete.
    pub(super) fn peek_status(cursor: &ChunkCursor<'_>, length: u32) -> Result<Option<Status>, Malformed> {
        Ok(match Self::complete_payload(cursor, length)? {
            Some(payload) => Some(OkPacket::parse(payload, true)?.status),
            None => None,
        })
    }

    /// The status flags to show to the client.
    pub(super) const fn client_status(&self, status: Status) -> Status {
        match self.protocol.tracking {
            TrackingLevel::Everything => status,
            TrackingLevel::Nothing | TrackingLevel::Default => status.without(Status::STATE_CHANGED),
        }
    }

    /// Forwards a complete packet unchanged. It is already in the checksum.
    fn forward_packet(&mut self, cursor: &mut ChunkCursor<'_>, length: u32, sequence: u8) {
        cursor.forward_header(self.sequence_shift);
        cursor.at = cursor.at.saturating_add(length as usize);
        self.advance_sequence(sequence);
    }

    const fn advance_sequence(&mut self, sequence: u8) {
        self.sequence = Some(sequence.wrapping_add(1));
    }

    fn must_rewrite(&self, ok: &OkPacket<'_>) -> bool {
        if !self.outcome.pending_tracking.is_empty() {
            return true;
        }
        if !ok.status.any(Status::STATE_CHANGED) {
            return false;
        }
        match self.protocol.tracking {
            TrackingLevel::Nothing => true,
            TrackingLevel::Everything => false,
            TrackingLevel::Default => !ok.entries().flatten().all(|entry| entry.is_default()),
        }
    }

    fn record_ok(&mut self, ok: &OkPacket<'_>) -> Result<(), Malformed> {
        self.status = ok.status;
        let outcome = &mut self.outcome;
        outcome.status = Some(ok.status);
        outcome.affected_rows = ok.affected_rows;
        outcome.last_insert_id = ok.last_insert_id;
        outcome.warnings = ok.warnings;
        outcome.results = outcome.results.saturating_add(1);
        for entry in ok.entries() {
            match entry? {
                Entry::LastGtid(gtid) => outcome.gtid = Some(gtid),
                Entry::Transaction(state) => outcome.transaction = Some(state),
                Entry::StateChange(changed) => outcome.state_changed |= changed,
                Entry::Schema(name) => outcome.changes.push(Change::Schema(name.into())),
                Entry::Variable { name, value } => {
                    outcome.changes.push(Change::Variable {
                        name: name.into(),
                        value: value.into(),
                    });
                }
                Entry::Characteristics(sql) => outcome.characteristics = Some(sql.into()),
                Entry::Other { .. } => {}
            }
        }
        if let Some(checksum) = &mut self.checksum {
            checksum.number(OK_MARK);
            checksum.number(outcome.rows);
            checksum.number(ok.affected_rows);
            checksum.number(ok.last_insert_id);
            checksum.number(u64::from(ok.warnings));
            checksum.number(ok.info.len() as u64);
            checksum.write(ok.info);
        }
        Ok(())
    }
}

/// The entries of an OK that a client with default tracking receives.
fn default_entries<'a>(ok: &OkPacket<'a>) -> impl Iterator<Item = Entry<'a>> {
    ok.entries().flatten().filter(Entry::is_default)
}

/// Appends the session tracking that the client receives.
fn put_tracked(ok: &OkPacket<'_>, track: TrackingLevel, out: &mut Vec<u8>) {
    match track {
        TrackingLevel::Nothing => {}
        TrackingLevel::Default => default_entries(ok).for_each(|entry| entry.put_default(out)),
        TrackingLevel::Everything => out.extend_from_slice(ok.tracked),
    }
}

/// Rewrites an OK packet with only the session tracking that the client receives. `pending_tracking` comes first; it is from an
/// earlier EOF, which has no room for tracking. `payload` has already been validated.
fn rewrite(payload: &[u8], track: TrackingLevel, pending_tracking: &[u8], out: &mut Vec<u8>) {
    let Ok(ok) = OkPacket::parse(payload, true) else { return };
    let own = match track {
        TrackingLevel::Nothing => 0,
        TrackingLevel::Default => {
            default_entries(&ok).fold(0_u64, |sum, entry| sum.saturating_add(entry.default_bytes()))
        }
        TrackingLevel::Everything => ok.tracked.len() as u64,
    };
    let tracked = own.saturating_add(pending_tracking.len() as u64);
    let status = ok.status.without(Status::STATE_CHANGED);
    let status = if tracked > 0 {
        status.with(Status::STATE_CHANGED)
    } else {
        status
    };
    out.extend(payload.first());
    put_lenenc(out, ok.affected_rows);
    put_lenenc(out, ok.last_insert_id);
    out.extend_from_slice(&status.0.to_le_bytes());
    out.extend_from_slice(&ok.warnings.to_le_bytes());
    if tracked > 0 || !ok.info.is_empty() {
        put_string(out, ok.info);
    }
    if tracked > 0 {
        put_lenenc(out, tracked);
        out.extend_from_slice(pending_tracking);
        put_tracked(&ok, track, out);
    }
}
