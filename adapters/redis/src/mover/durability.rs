//! Keeps migrated keys through a power cut. The source deletes a key as soon as the target has confirmed it, however old it is.
//!
//! An account without `CONFIG` or `CLUSTER SAVECONFIG` migrates without this protection.

use redis::{Cmd, FromRedisValue, Value, cmd};

use crate::error::StepError;
use crate::node_connection::NodeConnection;

const ALWAYS: &str = "always";

impl NodeConnection {
    /// Makes the server sync its AOF before each reply. Returns the former setting if it has changed.
    pub(super) async fn set_appendfsync_always(&mut self) -> Result<Option<String>, StepError> {
        let setting: Option<(String, String)> = self
            .if_allowed(cmd("CONFIG").arg(&["GET", "appendfsync"]), "CONFIG GET")
            .await?;
        let former = setting.map(|(_, value)| value).filter(|value| value != ALWAYS);
        if former.is_some() {
            self.set_appendfsync(ALWAYS).await?;
        }
        Ok(former)
    }

    pub(super) async fn set_appendfsync(&mut self, value: &str) -> Result<(), StepError> {
        self.if_allowed::<Value>(cmd("CONFIG").arg(&["SET", "appendfsync", value]), "CONFIG SET")
            .await
            .map(drop)
    }

    /// `CLUSTER SETSLOT` writes `nodes.conf` without syncing it.
    pub(super) async fn save_cluster_config(&mut self) -> Result<(), StepError> {
        self.if_allowed::<Value>(cmd("CLUSTER").arg("SAVECONFIG"), "CLUSTER SAVECONFIG")
            .await
            .map(drop)
    }

    async fn if_allowed<T: FromRedisValue>(&mut self, command: &Cmd, name: &str) -> Result<Option<T>, StepError> {
        match self.query(command, name).await {
            // A renamed command is a plain `ERR`.
            Err(StepError::Refused { source, .. }) if matches!(source.code(), Some("NOPERM" | "ERR")) => Ok(None),
            reply => reply.map(Some),
        }
    }
}
