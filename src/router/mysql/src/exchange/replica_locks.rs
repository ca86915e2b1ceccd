//! Withholds the reply of stored code on a replica until it is known to hold no user lock there.
//!
//! Such a lock excludes no session on another server, so the client must not be told that it was acquired. The only way
//! to detect user locks is to release them.

use std::io::IoSlice;

use quorate_model::Moment;

use super::error::{Delivered, ExchangeError};
use super::relay::{Exchange, Response};
use crate::backend::connection::{ConnectionLost, Stream};
use crate::session::needs::Effect;
use crate::wire::packet::Malformed;
use crate::wire::reply::{End, Progress, Reply};

/// Most bytes withheld. Only the end of a longer reply is withheld.
const WITHHELD_BYTES_MAX: usize = 1 << 20;
/// Fails with [`WRONG_VALUE`] if it releases a lock. Unlike a `SELECT`, it keeps `FOUND_ROWS()`.
const RELEASE_LOCKS: &[u8] = b"SET sql_notes = IF(RELEASE_ALL_LOCKS(), 2, @@sql_notes)";
/// `ER_WRONG_VALUE_FOR_VAR`.
const WRONG_VALUE: u16 = 1231;
/// Sets `ROW_COUNT()` to -1 again, and changes no other diagnostics.
const RESET_ROW_COUNT: &[u8] = b"SHOW WARNINGS LIMIT 0";
const CHECK_FAILED: ConnectionLost = ConnectionLost::Unusable(Malformed("the replica's user locks cannot be checked"));

impl<C: Stream, S: Stream> Exchange<'_, C, S> {
    pub(super) async fn deliver_unless_locked(
        &mut self,
        mut reply: Reply,
        started: Moment,
        delivered: &mut Delivered,
    ) -> Result<Response, ExchangeError> {
        let mut withheld = Vec::new();
        loop {
            match self.withhold(&mut reply, &mut withheld)? {
                Progress::Done => break,
                Progress::SendFile => return Err(CHECK_FAILED.into()),
                Progress::More => {}
            }
            if withheld.len() > WITHHELD_BYTES_MAX {
                *delivered = Delivered::of(&reply);
                self.send_withheld(&mut withheld).await?;
            }
            self.receive().await?;
        }
        let (outcome, checksum) = self.connection.finish(reply);
        match self.connection.query(RELEASE_LOCKS).await? {
            Ok(_) => {}
            Err(((WRONG_VALUE, _), _)) => return Ok(Response::TookUserLock(*delivered)),
            Err(_) => return Err(CHECK_FAILED.into()),
        }
        if self.request.profile.effect == Effect::Read
            || outcome.end != End::Ok
            || outcome.rows > 0 && outcome.results == 1
        {
            self.connection
                .query(RESET_ROW_COUNT)
                .await?
                .map_err(|_| CHECK_FAILED)?;
        }
        *delivered = Delivered::MID_PACKET;
        self.send_withheld(&mut withheld).await?;
        Ok(Response::Delivered {
            outcome,
            checksum,
            started,
        })
    }

    /// Moves the received part of the reply to `withheld`.
    fn withhold(&mut self, reply: &mut Reply, withheld: &mut Vec<u8>) -> Result<Progress, ConnectionLost> {
        let forward = &mut self.client.output;
        forward.clear();
        let advance = reply
            .advance(&mut self.connection.inbound, forward)
            .map_err(ConnectionLost::protocol)?;
        let (start, mut slice) = (withheld.len(), [IoSlice::new(&[])]);
        while forward.slices(
            &self.connection.inbound,
            withheld.len().saturating_sub(start),
            &mut slice,
        ) > 0
        {
            withheld.extend_from_slice(&slice[0]);
        }
        self.connection.consume(advance.consumed);
        Ok(advance.progress)
    }

    async fn send_withheld(&mut self, withheld: &mut Vec<u8>) -> Result<(), ExchangeError> {
        tokio::select! {
            biased;
            sent = self.client.send(withheld) => sent.map_err(ExchangeError::Client)?,
            () = self.connection.epoch_ended() => return Err(ConnectionLost::Epoch(self.connection.epoch).into()),
        }
        withheld.clear();
        Ok(())
    }
}
