//! Migrates slots from one master to another.
//!
//! ```text
//!   IMPORTING (target) ─► MIGRATING (source) ─► keys, in batches ─► NODE (target, then source and other masters)
//! ```
//!
//! Clients are served throughout: the source answers `ASK` for a key that has moved. If the migration is interrupted, its
//! state remains in the flags of the two nodes, and
//! [`Step::FinishMigration`](quorate_model::redis::Step::FinishMigration) continues it.
//!
//! Invariants: only one migration runs in a cluster at a time. If the target has a replica in sync, a slot changes its
//! owner only after that replica has the migrated keys.

mod capacity;
mod durability;
mod rollback;

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::redis::{ConflictWinner, NodeId, Observations};
use redis::{Cmd, cmd};
use tokio::time::sleep;

use crate::act::catch_up_timed_out;
use crate::backup::{Backup, VALUE_MAX};
use crate::bar::PromotionBar;
use crate::node_connection::{MIGRATOR_PREFIX, NodeConnection, find, views};
use crate::parse::{Info, replication};
use crate::timeouts::{POLL_EVERY, POLLS_MAX, STEP_TIMEOUT};
use crate::uncoded::ErrReplyKind;
use crate::{Client, StepError};

pub use capacity::{Footprint, Memory};

/// The timeout for migrating one batch of keys.
const MIGRATE_MAX: Duration = Duration::from_secs(10);
/// The `cluster-node-timeout` assumed if this account may not read it. It is the value in Quorate's manifests.
const NODE_TIMEOUT_MS: u64 = 5000;
/// The keys in one `MIGRATE`. Both servers block meanwhile, and a value can have megabytes.
const BATCH: usize = 10;
/// The keys that may move before the migration waits for the target's replica. The source and its replica have already
/// deleted them.
pub(crate) const UNREPLICATED_KEYS_MAX: usize = 100;
/// A replica that still lacks migrated keys after this many polls, a tenth of a second, is barred.
const POLLS_BEFORE_BAR: u32 = 10;

/// Migrates slots between two masters.
#[derive(Debug)]
pub struct SlotMigrator<'a> {
    client: &'a Client,
    source: NodeConnection,
    target: NodeConnection,
    /// A replica of the target that was in sync at the start. The next field counts the keys moved since it last caught
    /// up.
    replica: Option<NodeConnection>,
    unreplicated_keys: usize,
    /// Backups of those keys. Only [`SlotMigrator::slots`] makes them, because a repair has no operator to give them to.
    backups: Option<Vec<Backup>>,
    /// The address of a replica of the source that was in sync, for a rollback.
    source_replica: Option<String>,
    has_valkey: bool,
    /// All other masters, which are informed of each slot's new owner.
    others: Vec<NodeConnection>,
    from: &'a NodeId,
    to: &'a NodeId,
    /// The databases that have keys. Valkey can have several.
    databases: BTreeSet<u32>,
    /// The timeout of `MIGRATE`.
    migrate_timeout: Duration,
}

impl Client {
    /// Disconnects every running slot migration from the masters, which releases its lock.
    ///
    /// # Errors
    /// A master is no longer reachable.
    pub async fn disconnect_migrators(&self, observations: &Observations) -> Result<(), StepError> {
        let masters: Vec<_> = views(observations).filter(|view| view.master().is_none()).collect();
        for master in masters {
            self.connection(&master.id, observations, STEP_TIMEOUT)
                .await?
                .kill_migrators()
                .await?;
        }
        Ok(())
    }

    /// Connects a migrator to all masters and takes the migration lock. `observations` is the poll that the migration
    /// was planned on.
    ///
    /// # Errors
    /// A master is no longer reachable, or another migration is running.
    pub async fn slot_migrator<'a>(
        &'a self,
        from: &'a NodeId,
        to: &'a NodeId,
        observations: &Observations,
    ) -> Result<SlotMigrator<'a>, StepError> {
        // A removed server may still be reachable, but knows no other node. A partial view, which is a node's polled
        // state without its `CLUSTER NODES`, cannot show that.
        let masters = views(observations)
            .filter(|view| view.master().is_none() && (view.is_partial || view.nodes.contains_key(to)));
        let masters = masters.map(|view| &view.id);
        let mut others = Vec::new();
        for node in masters.filter(|id| *id != from && *id != to) {
            others.push(self.connection(node, observations, MIGRATE_MAX).await?);
        }
        let mut source = self.connection(from, observations, MIGRATE_MAX).await?;
        let (databases, migrate_timeout) = (source.databases().await?, source.migrate_timeout().await);
        let in_sync =
            |master| views(observations).find(|view| view.master() == Some(master) && view.replication.is_in_sync());
        let replica = match in_sync(to) {
            Some(view) => Some(self.connection(&view.id, observations, STEP_TIMEOUT).await?),
            None => None,
        };
        let mut slot_migrator = SlotMigrator {
            client: self,
            replica,
            unreplicated_keys: 0,
            backups: None,
            source_replica: in_sync(from).and_then(|view| Some(find(&view.id, observations).ok()?.0.to_owned())),
            has_valkey: views(observations).any(|view| view.valkey),
            source,
            target: self.connection(to, observations, MIGRATE_MAX).await?,
            others,
            from,
            to,
            databases,
            migrate_timeout,
        };
        slot_migrator.acquire_lock().await?;
        Ok(slot_migrator)
    }
}

impl SlotMigrator<'_> {
    /// Takes the migration lock. Two migrators that sent one slot to different masters would delete each other's keys.
    /// Each names its connections first and then checks for other names, so at least one of two concurrent migrators
    /// sees the other.
    async fn acquire_lock(&mut self) -> Result<(), StepError> {
        let name = format!("{MIGRATOR_PREFIX}{:016x}", RandomState::new().build_hasher().finish());
        for connection in [&mut self.source, &mut self.target].into_iter().chain(&mut self.others) {
            connection
                .execute(cmd("CLIENT").arg(&["SETNAME", &name]), "CLIENT SETNAME")
                .await?;
        }
        for connection in [&mut self.source, &mut self.target].into_iter().chain(&mut self.others) {
            if connection.migrator_names().await?.iter().any(|other| *other != name) {
                let why = "another command or a supervisor is already migrating slots";
                return Err(StepError::Busy(why));
            }
        }
        Ok(())
    }

    /// Migrates slots with their keys, and returns the number of keys.
    ///
    /// # Errors
    /// A node refuses a command or is unreachable. The slots are then left open and can be finished later.
    pub async fn slots(&mut self, slots: &[u16]) -> Result<usize, StepError> {
        self.backups.get_or_insert_default();
        self.target.set_slots(slots, "IMPORTING", self.from).await?;
        self.source.set_slots(slots, "MIGRATING", self.to).await?;
        self.finish(slots, ConflictWinner::Source).await
    }

    /// Completes the migration of open slots. If the target runs out of memory they are rolled back, or it would refuse all writes.
    pub(crate) async fn finish(&mut self, slots: &[u16], winner: ConflictWinner) -> Result<usize, StepError> {
        match self.transfer(slots, winner).await {
            Err(error) if error.is(ErrReplyKind::TargetFull) && winner == ConflictWinner::Source => {
                let address = self.target.address().to_owned();
                let rollback = Box::pin(self.roll_back(slots)).await.err().map(Box::new);
                Err(StepError::TargetFull { address, rollback })
            }
            outcome => outcome,
        }
    }

    /// Moves the keys, then assigns the slots: on the target first, then on the source and all other masters.
    async fn transfer(&mut self, slots: &[u16], winner: ConflictWinner) -> Result<usize, StepError> {
        // A client may have started using another database since the last batch of slots. The source accepts no new
        // keys in these slots.
        let databases = self.source.databases().await?;
        self.databases.extend(databases);
        self.target.save_cluster_config().await?;
        self.source.save_cluster_config().await?;
        let keys = self.move_keys_durably(slots, winner).await?;
        // While the slots are open, a replica that lacks their keys is not promoted.
        if self.unreplicated_keys > 0 {
            self.await_replication().await?;
        }
        self.target.set_slots(slots, "NODE", self.to).await?;
        self.target.save_cluster_config().await?;
        let rest = std::iter::once(&mut self.source).chain(&mut self.others);
        for outcome in join_all(rest.map(|connection| connection.set_slots(slots, "NODE", self.to))).await {
            match outcome {
                // The node has lost its last slot and has already become a replica.
                Err(error) if error.is(ErrReplyKind::NotMaster) => {}
                outcome => outcome?,
            }
        }
        Ok(keys)
    }

    /// Moves the keys of a slot without changing its owner.
    pub(crate) async fn keys(&mut self, slot: u16, winner: ConflictWinner) -> Result<usize, StepError> {
        self.move_keys_durably(&[slot], winner).await
    }

    /// Moves the keys with `appendfsync always` on the target. If the migration is killed or loses a server, the target
    /// keeps that setting until it restarts.
    async fn move_keys_durably(&mut self, slots: &[u16], winner: ConflictWinner) -> Result<usize, StepError> {
        let former = self.target.set_appendfsync_always().await?;
        let moved = Box::pin(self.move_all_keys(slots, winner)).await;
        let has_replied = match &moved {
            Err(StepError::Refused { source, .. }) => source.code().is_some_and(|code| code != "IOERR"),
            _ => true,
        };
        match former.filter(|_| has_replied) {
            Some(former) => {
                let restored = self.target.set_appendfsync(&former).await;
                moved.and_then(|moved| restored.map(|()| moved))
            }
            None => moved,
        }
    }

    async fn move_all_keys(&mut self, slots: &[u16], winner: ConflictWinner) -> Result<usize, StepError> {
        let mut moved = 0;
        for slot in slots {
            for database in self.databases.clone() {
                moved += self.move_slot_keys(*slot, database, winner).await?;
            }
        }
        Ok(moved)
    }

    async fn move_slot_keys(&mut self, slot: u16, database: u32, winner: ConflictWinner) -> Result<usize, StepError> {
        if self.databases.len() > 1 {
            for connection in [&mut self.source, &mut self.target] {
                connection.execute(cmd("SELECT").arg(database), "SELECT").await?;
            }
        }
        let (mut before, mut moved) = (Vec::new(), 0);
        loop {
            let keys = self.source.keys(slot, BATCH).await?;
            if keys.is_empty() {
                return Ok(moved);
            }
            if keys == before {
                return Err(StepError::Changed(format!(
                    "the keys of slot {slot} stay where they are"
                )));
            }
            // Back up first, because a `MIGRATE` that fails may have moved some keys.
            if let Some(backups) = self.backups.as_mut().filter(|_| database == 0) {
                backups.extend(self.source.back_up(&keys).await?);
            }
            self.unreplicated_keys += keys.len();
            // The first attempt never uses `REPLACE`: the target may have keys left by an earlier, forgotten migration.
            match self
                .source
                .execute(&self.migrate(database, &keys, ConflictWinner::Target), "MIGRATE")
                .await
            {
                Err(error) if error.is(ErrReplyKind::TargetHasKey) => {
                    self.migrate_individually(database, &keys, winner).await?;
                }
                outcome => drop(outcome?),
            }
            moved += keys.len();
            let backup_bytes: usize = self.backups.iter().flatten().map(Backup::size).sum();
            if self.unreplicated_keys >= UNREPLICATED_KEYS_MAX || backup_bytes >= VALUE_MAX {
                self.await_replication().await?;
            }
            before = keys;
        }
    }

    async fn await_replication(&mut self) -> Result<(), StepError> {
        if let Some(replica) = &mut self.replica {
            catch_up(&mut self.target, replica).await?;
        }
        self.unreplicated_keys = 0;
        self.backups.iter_mut().for_each(Vec::clear);
        Ok(())
    }

    /// After an error, the backups of the keys in database 0 that may have existed only on the target.
    #[must_use]
    pub fn into_backups(self) -> Vec<Backup> {
        self.backups.unwrap_or_default()
    }

    /// Migrates a batch key by key and resolves conflicts, after the target has reported that some keys already exist.
    async fn migrate_individually(
        &mut self,
        database: u32,
        keys: &[Vec<u8>],
        winner: ConflictWinner,
    ) -> Result<(), StepError> {
        for key in keys {
            let one = std::slice::from_ref(key);
            let migrate = self.migrate(database, one, ConflictWinner::Target);
            match self.source.execute(&migrate, "MIGRATE").await {
                Err(error) if error.is(ErrReplyKind::TargetHasKey) => {}
                outcome => {
                    outcome?;
                    continue;
                }
            }
            self.client
                .save_losing_value([&mut self.source, &mut self.target], key, winner)
                .await?;
            if winner == ConflictWinner::Source {
                self.source
                    .execute(&self.migrate(database, one, winner), "MIGRATE")
                    .await?;
            } else {
                self.source.execute(&cmd("ASKING"), "ASKING").await?;
                self.source.execute(cmd("DEL").arg(key), "DEL").await?;
            }
        }
        Ok(())
    }

    fn migrate(&self, database: u32, keys: &[Vec<u8>], winner: ConflictWinner) -> Cmd {
        self.client
            .migrate(self.target.address(), (database, keys), winner, self.migrate_timeout)
    }
}

impl Client {
    /// The `MIGRATE` command that sends keys of a database to `target`, with `migrate_timeout` as its timeout.
    pub(crate) fn migrate(
        &self,
        target: &str,
        (database, keys): (u32, &[Vec<u8>]),
        winner: ConflictWinner,
        migrate_timeout: Duration,
    ) -> Cmd {
        let (host, port) = target.rsplit_once(':').unwrap_or((target, "6379"));
        let limit = migrate_timeout.as_millis().to_string();
        let mut command = cmd("MIGRATE");
        command.arg(&[host, port, "", &database.to_string(), &limit]);
        if winner == ConflictWinner::Source {
            command.arg("REPLACE");
        }
        let account = &self.account;
        match (&account.user, &account.password) {
            (Some(user), Some(password)) => drop(command.arg(&["AUTH2", user, password])),
            (None, Some(password)) => drop(command.arg(&["AUTH", password])),
            (_, None) => {}
        }
        command.arg("KEYS").arg(keys);
        command
    }
}

/// Waits until a replica has reached its master's current offset, while the master continues to accept writes. A slow
/// replica is barred until then, because no other component knows yet that it lacks old keys.
async fn catch_up(master: &mut NodeConnection, replica: &mut NodeConnection) -> Result<(), StepError> {
    let master_state = replication(&Info::of(&master.replication().await?));
    for attempt in 0..POLLS_MAX {
        let replica_state = replication(&Info::of(&replica.replication().await?));
        let has_all = !replica_state.syncing
            && replica_state.replication_id == master_state.replication_id
            && replica_state.offset >= master_state.offset;
        let is_late = replica_state.barred || !replica_state.link_up || attempt >= POLLS_BEFORE_BAR;
        let barred = replica_state.source.is_some() && !has_all && is_late;
        if barred || replica_state.barred {
            let bar = if barred {
                PromotionBar::Until(master_state.offset)
            } else {
                PromotionBar::Lifted
            };
            let _the_account_may_lack_the_right = bar.apply(replica).await;
        }
        if has_all && replica_state.link_up {
            return Ok(());
        }
        sleep(POLL_EVERY).await;
    }
    Err(catch_up_timed_out(master, replica))
}

impl NodeConnection {
    pub(crate) async fn keys(&mut self, slot: u16, limit: usize) -> Result<Vec<Vec<u8>>, StepError> {
        let mut listed = cmd("CLUSTER");
        listed.arg(&["GETKEYSINSLOT", &slot.to_string(), &limit.to_string()]);
        self.query(&listed, "CLUSTER GETKEYSINSLOT").await
    }

    /// The timeout for `MIGRATE`, below the node timeout. A frozen target is replaced after the node timeout; when it
    /// resumes, it acknowledges the keys in its socket buffer and then loses them. The source must have given up by
    /// then, and so kept the keys.
    pub(crate) async fn migrate_timeout(&mut self) -> Duration {
        let reply = self
            .query(cmd("CONFIG").arg(&["GET", "cluster-node-timeout"]), "CONFIG GET")
            .await;
        let (_, ms): (String, u64) = reply.unwrap_or((String::new(), NODE_TIMEOUT_MS));
        MIGRATE_MAX.min(Duration::from_millis(ms / 5 * 4))
    }

    async fn databases(&mut self) -> Result<BTreeSet<u32>, StepError> {
        let text: String = self.query(cmd("INFO").arg("keyspace"), "INFO keyspace").await?;
        let info = Info::of(&text);
        let found = info.names().filter_map(|name| name.strip_prefix("db")?.parse().ok());
        Ok(found.chain([0]).collect())
    }
}
