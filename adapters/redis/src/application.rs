//! An application's connection through a router. The lab uses it to show how a failover affects applications.

use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{AsyncCommands as _, cmd};

use crate::{Client, NodeQueryError};

/// A client that writes and reads numbers.
#[derive(Debug, Clone)]
pub struct Application {
    connection: MultiplexedConnection,
}

impl Client {
    /// Connects as an application, with `reply_timeout` as the reply timeout.
    ///
    /// # Errors
    /// The connection or the login fails.
    pub async fn application(&self, address: &str, reply_timeout: Duration) -> Result<Application, NodeQueryError> {
        let connection = self.open(address, reply_timeout).await?;
        Ok(Application { connection })
    }
}

impl Application {
    /// Sets a key.
    ///
    /// # Errors
    /// The write was not acknowledged, and may or may not have been applied.
    pub async fn write(&mut self, key: &str, value: u64) -> Result<(), NodeQueryError> {
        Ok(self.connection.set(key, value).await?)
    }

    /// The number of replicas that have the last write, after waiting at most `wait_ms` (`WAIT`).
    ///
    /// # Errors
    /// The request fails.
    pub async fn replicas(&mut self, wait_ms: u32) -> Result<u32, NodeQueryError> {
        Ok(cmd("WAIT")
            .arg(1)
            .arg(wait_ms)
            .query_async(&mut self.connection)
            .await?)
    }

    /// The value of a key.
    ///
    /// # Errors
    /// The request fails, or the value is not a number.
    pub async fn read(&mut self, key: &str) -> Result<Option<u64>, NodeQueryError> {
        Ok(self.connection.get(key).await?)
    }
}
