//! The lock that keeps SeaweedFS's own shell and scripts from repairing at the same time.

use std::time::Duration;

use crate::Error;
use crate::call::Server;
use crate::messages::Empty;
use crate::messages::master::{LeaseResponse, LeaseToken};
use crate::refusal::ServerErrorKind;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// A lock at the master, held until it is released or until ten seconds after the last renewal.
#[derive(Debug)]
pub struct Lock {
    master: Server,
    name: &'static str,
    client: String,
    lease: LeaseResponse,
}

impl Lock {
    /// The interval at which a holder renews it.
    pub const RENEW_EVERY: Duration = Duration::from_secs(3);

    pub(crate) async fn take(master: Server, name: &'static str, client: &str) -> Result<Self, Error> {
        let mut lock = Self {
            master,
            name,
            client: client.to_owned(),
            lease: LeaseResponse::default(),
        };
        lock.renew().await?;
        Ok(lock)
    }

    fn token(&self) -> LeaseToken {
        LeaseToken {
            previous_token: self.lease.token,
            previous_time: self.lease.time,
            lock: self.name.to_owned(),
            client: self.client.clone(),
        }
    }

    /// Extends the lock by ten seconds.
    ///
    /// # Errors
    /// Another client holds it.
    pub async fn renew(&mut self) -> Result<(), Error> {
        let call = "/master_pb.Seaweed/LeaseAdminToken";
        self.lease = match self.master.unary(call, self.token(), CALL_TIMEOUT).await {
            Err(Error::Refused { call, reason, .. })
                if ServerErrorKind::of(call, &reason) == Some(ServerErrorKind::LockHeld) =>
            {
                return Err(Error::Locked(reason));
            }
            leased => leased?,
        };
        Ok(())
    }

    /// Releases the lock. If that fails, it expires.
    pub async fn release(self) {
        let call = "/master_pb.Seaweed/ReleaseAdminToken";
        let _it_ends_by_itself: Result<Empty, Error> = self.master.unary(call, self.token(), CALL_TIMEOUT).await;
    }
}
