//! The stable codes of findings. Each is serialised as its dotted name, which is part of the public interface.
//!
//! The names cannot change, and some need a key. `unheard`: not reporting or not registered. `strayed`: has a local
//! change. `stray`: not a cluster member. `astray`: replicates from an outdated address. `ghost`: an obsolete node ID.
//! `alone`: has no replica. `back`: has returned but is still flagged as failed. `hesitates`: still reports the cluster
//! as down. `quiet`: does not answer. `cut`: not replicating. `unattended`: runs without an agent. `twice`: a duplicate
//! identity. `asleep`: waits for MariaDB's retry after a full disk. `stranger`: an unexpected semi-sync client.
//! `own_altered`: Quorate's own table was altered. `room`: spare capacity. `names`: the filers' metadata store.
//! `unsettled`: copies disagree on their replication. `numbers.foreign`: GTID sequence numbers from another cluster's
//! binlog. `sizes.laboratory`: small default sizes on a large machine. `away`: not reporting. `unconfirmed`: has not
//! confirmed the current epoch. `held_back`: a deferred action. `endless`: without an expiry.
//!
//! `cluster.two`: the configured addresses lead to two clusters. `denies`: rejects Quorate's login. `master.refuses`:
//! rejects writes. `filers.rules`: the bucket policies cannot be read. `encoded`: has both copies and erasure-coded
//! shards. `config.orphaned`: a recorded cluster is no longer configured.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The dotted name of a code that has no variant of its own. Only [`FindingCode`]'s constructors create one, so two
/// codes with the same name are always equal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct CodeName(String);

macro_rules! finding_codes {
    ($($variant:ident = $name:literal,)*) => {
        /// Identifies a kind of finding. Codes are ordered by name.
        #[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(from = "String", into = "String")]
        pub enum FindingCode {
            $(#[doc = concat!("`", $name, "`")] $variant,)*
            /// `variable.NAME`: a server variable lacks the value that Quorate requires.
            Variable(CodeName),
            /// `privilege.NAME`: the agent's account lacks a privilege.
            Privilege(CodeName),
            /// `differs.NAME`: a server variable differs between the nodes of a cluster.
            Differs(CodeName),
            /// A code from a later release, which is passed on unchanged.
            Unknown(CodeName),
        }

        impl FindingCode {
            /// The dotted name, for example `master.dead`.
            #[must_use]
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $name,)*
                    Self::Variable(name) | Self::Privilege(name) | Self::Differs(name) | Self::Unknown(name) => &name.0,
                }
            }

            fn fixed(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

finding_codes! {
    AccountAgent = "account.agent",
    AccountGtidDomain = "account.gtid_domain",
    AccountReadOnlyAdmin = "account.read_only_admin",
    AccountReplication = "account.replication",
    AccountRotated = "account.rotated",
    AccountRouterBinlog = "account.router_binlog",
    AccountRouterMissing = "account.router_missing",
    AccountRouterPassword = "account.router_password",
    AccountRouterPrivileges = "account.router_privileges",
    AccountUnixSocket = "account.unix_socket",
    AccountUnreadable = "account.unreadable",
    AgentDescriptors = "agent.descriptors",
    AgentUnheard = "agent.unheard",
    Alarm = "alarm",
    ApplierDelayed = "applier.delayed",
    ApplierLocked = "applier.locked",
    ApplierLong = "applier.long",
    ApplierNoKey = "applier.no_key",
    Audit = "audit",
    BackupArchiveGap = "backup.archive_gap",
    BackupArchiveLag = "backup.archive_lag",
    BackupDrillFailed = "backup.drill_failed",
    BackupFailed = "backup.failed",
    BackupMissing = "backup.missing",
    BackupPruneFailed = "backup.prune_failed",
    BackupRepository = "backup.repository",
    BackupRestorePending = "backup.restore_pending",
    BackupScratch = "backup.scratch",
    BackupStale = "backup.stale",
    BackupUndeclared = "backup.undeclared",
    BackupUnencrypted = "backup.unencrypted",
    BackupUnreadableObjects = "backup.unreadable_objects",
    BackupWorkerDown = "backup.worker_down",
    BinlogBypassAllowed = "binlog.bypass_allowed",
    BinlogBypassed = "binlog.bypassed",
    BinlogFiltered = "binlog.filtered",
    BucketFewerCopies = "bucket.fewer_copies",
    BucketUnwritable = "bucket.unwritable",
    CertificateAuthority = "certificate.authority",
    CertificateDue = "certificate.due",
    CertificateEnded = "certificate.ended",
    CertificateEndless = "certificate.endless",
    CertificateNoCluster = "certificate.no_cluster",
    CertificateRevoked = "certificate.revoked",
    ClientsFailing = "clients.failing",
    ClockOffset = "clock.offset",
    ClusterTwo = "cluster.two",
    ClusterUnobserved = "cluster.unobserved",
    CommitsAsleep = "commits.asleep",
    CommitsLocked = "commits.locked",
    ConfigDiffers = "config.differs",
    ConfigOrphaned = "config.orphaned",
    ConfigRefused = "config.refused",
    ConfigRemoved = "config.removed",
    ConnectionsFull = "connections.full",
    DataStrayed = "data.strayed",
    DefinerMissing = "definer.missing",
    DiskFilling = "disk.filling",
    DiskFull = "disk.full",
    DiskRebuild = "disk.rebuild",
    DiskRefuses = "disk.refuses",
    DiskRewrite = "disk.rewrite",
    DiskStalled = "disk.stalled",
    DoorUnreachable = "door.unreachable",
    EpochChanging = "epoch.changing",
    EventRunsNowhere = "event.runs_nowhere",
    FilersHang = "filers.hang",
    FilersNames = "filers.names",
    FilersNone = "filers.none",
    FilersOne = "filers.one",
    FilersRules = "filers.rules",
    FilersUnheard = "filers.unheard",
    GatewaysHang = "gateways.hang",
    GatewaysNone = "gateways.none",
    GatewaysOne = "gateways.one",
    GatewaysVersion = "gateways.version",
    HeldBack = "held_back",
    HostDown = "host.down",
    InferenceModelFailing = "inference.model_failing",
    InferenceModelMissing = "inference.model_missing",
    InferenceModelUnavailable = "inference.model_unavailable",
    InferencePodDown = "inference.pod_down",
    InferencePodFailing = "inference.pod_failing",
    InferenceRegistryDown = "inference.registry_down",
    InferenceRouterIsolated = "inference.router_isolated",
    InferenceSyncerDown = "inference.syncer_down",
    InferenceUnavailable = "inference.unavailable",
    InferenceUnobserved = "inference.unobserved",
    MaintenancePending = "maintenance.pending",
    MasterAlone = "master.alone",
    MasterBack = "master.back",
    MasterDead = "master.dead",
    MasterEmpty = "master.empty",
    MasterHesitates = "master.hesitates",
    MasterIsolated = "master.isolated",
    MasterLink = "master.link",
    MasterQuiet = "master.quiet",
    MasterRefuses = "master.refuses",
    MasterUnrouted = "master.unrouted",
    MastersHang = "masters.hang",
    MastersNew = "masters.new",
    MastersScripts = "masters.scripts",
    MastersUnheard = "masters.unheard",
    NetworkLoss = "network.loss",
    NoSuccessor = "no_successor",
    NodeCoverage = "node.coverage",
    NodeDenies = "node.denies",
    NodeDiverged = "node.diverged",
    NodeDown = "node.down",
    NodeGhost = "node.ghost",
    NodeJoining = "node.joining",
    NodeLagging = "node.lagging",
    NodeMaintenance = "node.maintenance",
    NodeRebuilding = "node.rebuilding",
    NodeReplaced = "node.replaced",
    NodeRewound = "node.rewound",
    NodeSilent = "node.silent",
    NodeStray = "node.stray",
    NodeStuck = "node.stuck",
    NodeTwice = "node.twice",
    NodeUnattended = "node.unattended",
    NodeUnknown = "node.unknown",
    NodeUsers = "node.users",
    NumbersForeign = "numbers.foreign",
    ObjectsBroken = "objects.broken",
    ObjectsUnchecked = "objects.unchecked",
    Paused = "paused",
    PeerTwice = "peer.twice",
    PolicyBypassed = "policy.bypassed",
    PolicyNoDefault = "policy.no_default",
    PolicyOverridden = "policy.overridden",
    PrimaryLocalWrite = "primary.local_write",
    QuarantineLost = "quarantine.lost",
    RepairUnsafe = "repair.unsafe",
    RepairsFailing = "repairs.failing",
    RepairsRefused = "repairs.refused",
    ReplicaAstray = "replica.astray",
    ReplicaBarred = "replica.barred",
    ReplicaCut = "replica.cut",
    ReplicaStale = "replica.stale",
    ReplicationStuck = "replication.stuck",
    RouterAway = "router.away",
    RouterDisk = "router.disk",
    RouterHolds = "router.holds",
    RouterListings = "router.listings",
    RouterLogin = "router.login",
    RouterOutdated = "router.outdated",
    RouterRefused = "router.refused",
    RouterScripts = "router.scripts",
    RouterStale = "router.stale",
    RouterUnconfirmed = "router.unconfirmed",
    RoutersSilent = "routers.silent",
    SemiSyncStranger = "semi_sync.stranger",
    ServerSocket = "server.socket",
    ServersDisk = "servers.disk",
    ServersDraining = "servers.draining",
    ServersFull = "servers.full",
    ServersGone = "servers.gone",
    ServersHang = "servers.hang",
    ServersRefused = "servers.refused",
    ServersRoom = "servers.room",
    ServersSlots = "servers.slots",
    ServersUnheard = "servers.unheard",
    ServersUnsynced = "servers.unsynced",
    ShardLost = "shard.lost",
    ShardOneHost = "shard.one_host",
    ShardUnprotected = "shard.unprotected",
    ShardsLost = "shards.lost",
    ShardsRisk = "shards.risk",
    SizesLaboratory = "sizes.laboratory",
    SlotMoving = "slot.moving",
    SlotOpen = "slot.open",
    SlotReceiverDown = "slot.receiver_down",
    SlotStranded = "slot.stranded",
    SlotTorn = "slot.torn",
    SlotsContested = "slots.contested",
    SlotsGivenUp = "slots.given_up",
    SlotsUnowned = "slots.unowned",
    StatementsLocked = "statements.locked",
    SupervisorCutOff = "supervisor.cut_off",
    SupervisorDisk = "supervisor.disk",
    SupervisorMissing = "supervisor.missing",
    SupervisorNoVote = "supervisor.no_vote",
    SupervisorOlder = "supervisor.older",
    SupervisorOutdated = "supervisor.outdated",
    SupervisorRewound = "supervisor.rewound",
    SupervisorUndeclared = "supervisor.undeclared",
    SupervisorsNoQuorum = "supervisors.no_quorum",
    TableEmptied = "table.emptied",
    TableLacksRows = "table.lacks_rows",
    TableMemory = "table.memory",
    TableNoKey = "table.no_key",
    TableNonTransactional = "table.non_transactional",
    TableOwnAltered = "table.own_altered",
    TableRecomputed = "table.recomputed",
    TableUnloggedSequence = "table.unlogged_sequence",
    TransactionPrepared = "transaction.prepared",
    VersionOutdated = "version.outdated",
    VersionUnsafe = "version.unsafe",
    ViewPartial = "view.partial",
    VolumesBelowPolicy = "volumes.below_policy",
    VolumesCopies = "volumes.copies",
    VolumesCorrupt = "volumes.corrupt",
    VolumesDiffer = "volumes.differ",
    VolumesDuplicate = "volumes.duplicate",
    VolumesEncoded = "volumes.encoded",
    VolumesLost = "volumes.lost",
    VolumesMisplaced = "volumes.misplaced",
    VolumesSurplus = "volumes.surplus",
    VolumesTorn = "volumes.torn",
    VolumesUnchecked = "volumes.unchecked",
    VolumesUnsettled = "volumes.unsettled",
    WritesBlocked = "writes.blocked",
    WritesUnprotected = "writes.unprotected",
}

impl FindingCode {
    /// The code for a wrong value of a server variable.
    #[must_use]
    pub fn variable(variable: &str) -> Self {
        Self::Variable(CodeName(format!("variable.{variable}")))
    }

    /// The code for a missing privilege, such as `BINLOG MONITOR`.
    #[must_use]
    pub fn privilege(privilege: &str) -> Self {
        let privilege = privilege.to_lowercase().replace(' ', "_");
        Self::Privilege(CodeName(format!("privilege.{privilege}")))
    }

    /// The code for a server variable that differs between nodes.
    #[must_use]
    pub fn differs(variable: &str) -> Self {
        Self::Differs(CodeName(format!("differs.{variable}")))
    }

    /// Whether the code's name begins with this group, such as `disk` in `disk.full`. This also holds for codes that a
    /// later release adds to the group.
    #[must_use]
    pub fn is_in(&self, group: CodeGroup) -> bool {
        let prefix = match group {
            CodeGroup::Applier => "applier.",
            CodeGroup::Disk => "disk.",
            CodeGroup::Slot => "slot.",
            CodeGroup::Supervisor => "supervisor",
        };
        self.as_str().starts_with(prefix)
    }
}

/// A group of codes that a decision treats alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CodeGroup {
    /// A replica's applier is held up.
    Applier,
    /// A node's disk is full, filling or failing.
    Disk,
    /// A Redis slot is being migrated, or was left open.
    Slot,
    /// One supervisor, or their quorum, has a problem.
    Supervisor,
}

impl From<String> for FindingCode {
    fn from(name: String) -> Self {
        Self::fixed(&name).unwrap_or_else(|| match name.split_once('.') {
            Some(("variable", _)) => Self::Variable(CodeName(name)),
            Some(("privilege", _)) => Self::Privilege(CodeName(name)),
            Some(("differs", _)) => Self::Differs(CodeName(name)),
            _ => Self::Unknown(CodeName(name)),
        })
    }
}

impl From<FindingCode> for String {
    fn from(code: FindingCode) -> Self {
        code.as_str().to_owned()
    }
}

impl fmt::Display for FindingCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.as_str())
    }
}

impl Ord for FindingCode {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}

impl PartialOrd for FindingCode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_is_serialised_as_its_name_and_read_back() {
        for (code, name) in [
            (FindingCode::SemiSyncStranger, "semi_sync.stranger"),
            (FindingCode::variable("sync_binlog"), "variable.sync_binlog"),
            (FindingCode::privilege("BINLOG MONITOR"), "privilege.binlog_monitor"),
            (FindingCode::differs("sql_mode"), "differs.sql_mode"),
        ] {
            let json = serde_json::to_value(&code).unwrap();
            assert_eq!(json, name);
            assert_eq!(serde_json::from_value::<FindingCode>(json).unwrap(), code);
        }
    }

    #[test]
    fn a_code_of_a_later_release_keeps_its_name_and_group() {
        let code: FindingCode = serde_json::from_str(r#""disk.melting""#).unwrap();
        assert_eq!(serde_json::to_value(&code).unwrap(), "disk.melting");
        assert!(code.is_in(CodeGroup::Disk) && !code.is_in(CodeGroup::Slot));
        assert!(FindingCode::DiskFull < code && code < FindingCode::DiskRefuses);
    }
}
