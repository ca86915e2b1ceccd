//! Parses the OK and ERR packets that end a result, and rewrites them for the client.

use super::super::capabilities::Track;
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
    pub(super) fn ok(&mut self, run: &mut ChunkCursor<'_>, length: u32, sequence: u8) -> Result<bool, Malformed> {
        let Some(payload) = Self::whole(run, length)? else {
            return Ok(false);
        };
        let ok = OkPacket::parse(payload, true)?;
        let as_eof = payload.first() == Some(&EOF) && !self.dialect.deprecate_eof;
        self.record_ok(&ok)?;
        let more = self.allows_result_sets && ok.status.any(Status::MORE_RESULTS);
        if as_eof {
            let eof = EofPacket {
                warnings: ok.warnings,
                status: self.visible(ok.status),
            };
            put_tracked(&ok, self.dialect.track, &mut self.outcome.carried);
            run.replace(length, sequence.wrapping_add(self.shift), |_, out| {
                out.extend_from_slice(&eof.payload());
            });
            self.taken(sequence);
        } else if self.must_rewrite(&ok) {
            let (track, carried) = (self.dialect.track, std::mem::take(&mut self.outcome.carried));
            let client_sequence = sequence.wrapping_add(self.shift);
            run.replace(length, client_sequence, |payload, out| {
                rewrite(payload, track, &carried, out);
            });
            self.taken(sequence);
        } else {
            self.pass_whole(run, length, sequence);
        }
        self.state = if more { State::Head } else { State::Done };
        Ok(more)
    }

    /// Handles an ERR packet, which ends the reply at any point.
    pub(super) fn error(&mut self, run: &mut ChunkCursor<'_>, length: u32, sequence: u8) -> Result<bool, Malformed> {
        let Some(payload) = Self::whole(run, length)? else {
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
        self.pass_whole(run, length, sequence);
        self.state = State::Done;
        Ok(false)
    }

    /// The status flags of the current OK packet, if it is complete.
    pub(super) fn peek_status(run: &ChunkCursor<'_>, length: u32) -> Result<Option<Status>, Malformed> {
        Ok(match Self::whole(run, length)? {
            Some(payload) => Some(OkPacket::parse(payload, true)?.status),
            None => None,
        })
    }

    /// The status flags to show to the client.
    pub(super) const fn visible(&self, status: Status) -> Status {
        match self.dialect.track {
            Track::Everything => status,
            Track::Nothing | Track::Default => status.without(Status::STATE_CHANGED),
        }
    }

    /// Forwards a complete packet unchanged. It is already in the checksum.
    fn pass_whole(&mut self, run: &mut ChunkCursor<'_>, length: u32, sequence: u8) {
        run.pass_header(self.shift);
        run.at = run.at.saturating_add(length as usize);
        self.taken(sequence);
    }

    const fn taken(&mut self, sequence: u8) {
        self.sequence = Some(sequence.wrapping_add(1));
    }

    fn must_rewrite(&self, ok: &OkPacket<'_>) -> bool {
        if !self.outcome.carried.is_empty() {
            return true;
        }
        if !ok.status.any(Status::STATE_CHANGED) {
            return false;
        }
        match self.dialect.track {
            Track::Nothing => true,
            Track::Everything => false,
            Track::Default => !ok.entries().flatten().all(|entry| entry.is_default()),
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
fn put_tracked(ok: &OkPacket<'_>, track: Track, out: &mut Vec<u8>) {
    match track {
        Track::Nothing => {}
        Track::Default => default_entries(ok).for_each(|entry| entry.put_default(out)),
        Track::Everything => out.extend_from_slice(ok.tracked),
    }
}

/// Rewrites an OK packet with only the session tracking that the client receives. `carried` comes first; it is from an
/// earlier EOF, which has no room for tracking. `payload` has already been validated.
fn rewrite(payload: &[u8], track: Track, carried: &[u8], out: &mut Vec<u8>) {
    let Ok(ok) = OkPacket::parse(payload, true) else { return };
    let own = match track {
        Track::Nothing => 0,
        Track::Default => default_entries(&ok).fold(0_u64, |sum, entry| sum.saturating_add(entry.default_bytes())),
        Track::Everything => ok.tracked.len() as u64,
    };
    let tracked = own.saturating_add(carried.len() as u64);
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
        out.extend_from_slice(carried);
        put_tracked(&ok, track, out);
    }
}
