//! The possible problems of a SeaweedFS cluster, each with its details, code and severity.
//!
//! `text` turns a problem into a [`Finding`]. `FindingCode` names are fixed by the public interface. Each means the
//! problem that `classify` maps to it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Disk, Placement, Step, StorageFinding, VolumeId};
use quorate_model::{Finding, FindingCode, Severity};

/// The finding for a problem, with the steps that repair it.
pub(super) fn finding_with_steps(problem: impl Into<Finding>, steps: Vec<Step>) -> StorageFinding {
    StorageFinding {
        finding: problem.into(),
        steps,
    }
}

/// The finding for a problem that no step repairs.
pub(super) fn finding_without_steps(problem: impl Into<Finding>) -> StorageFinding {
    finding_with_steps(problem, Vec::new())
}

/// A problem of a volume other than its number of copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Irregular {
    /// Two volumes have the same id: masters that lost their state reused it, or a disk from another cluster was added.
    Duplicate,
    /// The volume has both shards and copies: it is being erasure-coded or decoded, which removes its copies one by
    /// one.
    Encoded,
    /// A change of its replication was interrupted after reaching only some servers.
    ReplicationMismatch,
    /// It has all its copies, but one rack or data centre failure would destroy more than one.
    Misplaced,
}

/// A problem of volumes. `volumes` counts the affected ones, and `unrepairable` those for which no step can be planned.
#[derive(Debug)]
pub(super) enum VolumeProblem<'a> {
    /// The volume with the fewest copies has `fewest`.
    TooFewCopies {
        volumes: usize,
        fewest: usize,
        unrepairable: Vec<(VolumeId, Placement)>,
    },
    TooManyCopies {
        volumes: usize,
    },
    /// `holders` had the volumes. If they are all up, they returned without them.
    NoCopyLeft {
        volumes: Vec<VolumeId>,
        collections: Vec<&'a str>,
        holders: BTreeSet<&'a str>,
        are_holders_up: bool,
    },
    CopiesDiffer {
        volumes: usize,
        missing_objects: usize,
    },
    /// A copy has returned, its counters differ from the others', and their comparison has not finished.
    CopiesNotCompared {
        volumes: usize,
    },
    TornCopies {
        volumes: usize,
        unrepairable: usize,
        example: VolumeId,
        at: Vec<String>,
    },
    CorruptObjects {
        objects: usize,
        example: VolumeId,
        at: &'a str,
    },
    Irregular {
        kind: Irregular,
        volumes: usize,
        unrepairable: usize,
        example: VolumeId,
        at: Vec<String>,
    },
    BelowPolicy {
        volumes: usize,
        unrepairable: usize,
    },
    OnDrainingServer {
        volumes: usize,
        unrepairable: usize,
        server: &'a str,
    },
    /// Erasure-coded volumes that cannot be read.
    TooFewShards {
        volumes: usize,
        example: VolumeId,
        shards: u32,
        needed: u32,
    },
    /// Erasure-coded volumes that the loss of one server would make unreadable.
    ShardsDependOnServer {
        volumes: usize,
        example: VolumeId,
        server: &'a str,
    },
}

impl VolumeProblem<'_> {
    pub(super) const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::TooFewCopies { fewest: 1, .. } => (FindingCode::VolumesCopies, Severity::Critical),
            Self::TooFewCopies { .. } => (FindingCode::VolumesCopies, Severity::Warning),
            Self::TooManyCopies { .. } => (FindingCode::VolumesSurplus, Severity::Warning),
            Self::NoCopyLeft { .. } => (FindingCode::VolumesLost, Severity::Critical),
            Self::CopiesDiffer { .. } => (FindingCode::VolumesDiffer, Severity::Critical),
            Self::CopiesNotCompared { .. } => (FindingCode::VolumesDiffer, Severity::Warning),
            Self::TornCopies { .. } => (FindingCode::VolumesTorn, Severity::Warning),
            Self::CorruptObjects { .. } => (FindingCode::VolumesCorrupt, Severity::Critical),
            Self::Irregular { kind, .. } => match kind {
                Irregular::Duplicate => (FindingCode::VolumesDuplicate, Severity::Critical),
                Irregular::Encoded => (FindingCode::VolumesEncoded, Severity::Warning),
                Irregular::ReplicationMismatch => (FindingCode::VolumesUnsettled, Severity::Warning),
                Irregular::Misplaced => (FindingCode::VolumesMisplaced, Severity::Warning),
            },
            Self::BelowPolicy { .. } => (FindingCode::VolumesBelowPolicy, Severity::Warning),
            Self::OnDrainingServer { unrepairable: 0, .. } => (FindingCode::ServersDraining, Severity::Notice),
            Self::OnDrainingServer { .. } => (FindingCode::ServersDraining, Severity::Warning),
            Self::TooFewShards { .. } => (FindingCode::ShardsLost, Severity::Critical),
            Self::ShardsDependOnServer { .. } => (FindingCode::ShardsRisk, Severity::Warning),
        }
    }
}

/// A problem that an agent's host probe shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DiskProblem {
    RefusesWrites,
    Stalled,
    /// The agent cannot run the probe.
    NoDescriptors,
}

/// A server's data directory, and its problem.
#[derive(Debug, Clone)]
pub(super) struct ProbedDisk {
    pub(super) problem: DiskProblem,
    pub(super) host: String,
    pub(super) directory: String,
}

/// A problem of the volume servers or their capacity.
#[derive(Debug)]
pub(super) enum ServerProblem<'a> {
    NoneRegistered,
    /// These servers run, and the leading master does not list them.
    Unregistered(&'a BTreeSet<String>),
    /// These servers have run for over a minute without being listed. Each has its host, if that is known.
    Refused(&'a BTreeMap<String, Option<String>>),
    Hung(&'a BTreeSet<String>),
    /// The disks with this problem, by server.
    BadDisks {
        problem: DiskProblem,
        disks: BTreeMap<&'a String, &'a ProbedDisk>,
    },
    Gone {
        servers: &'a BTreeSet<String>,
        grace_s: u32,
    },
    /// These servers have no disk space for another copy.
    DisksFull(Vec<(&'a String, &'a Disk)>),
    /// Fewer servers have a free slot than a new bucket needs `copies`.
    NoSlotsForNewBuckets {
        with_free_slots: usize,
        servers: usize,
        copies: usize,
    },
    /// The loss of one server would stop writes to some buckets, such as that of `server` to `collection`.
    WritesDependOnServer {
        buckets: usize,
        collection: &'a str,
        server: &'a str,
    },
    /// After the loss of `server`, this many of its volumes could not be repaired.
    NoSlotsForRepair {
        server: &'a str,
        volumes: usize,
    },
}

impl ServerProblem<'_> {
    pub(super) const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::NoneRegistered => (FindingCode::ServersUnheard, Severity::Critical),
            Self::Unregistered(_) => (FindingCode::ServersUnheard, Severity::Warning),
            Self::Refused(_) => (FindingCode::ServersRefused, Severity::Warning),
            Self::BadDisks { problem, .. } => match problem {
                DiskProblem::RefusesWrites => (FindingCode::DiskRefuses, Severity::Warning),
                DiskProblem::Stalled => (FindingCode::DiskStalled, Severity::Warning),
                DiskProblem::NoDescriptors => (FindingCode::AgentDescriptors, Severity::Warning),
            },
            Self::Hung(_) => (FindingCode::ServersHang, Severity::Warning),
            Self::Gone { .. } => (FindingCode::ServersGone, Severity::Warning),
            Self::DisksFull(_) => (FindingCode::ServersDisk, Severity::Warning),
            Self::NoSlotsForNewBuckets { .. } => (FindingCode::ServersFull, Severity::Critical),
            Self::WritesDependOnServer { .. } => (FindingCode::ServersRoom, Severity::Warning),
            Self::NoSlotsForRepair { .. } => (FindingCode::ServersSlots, Severity::Warning),
        }
    }
}

/// A problem of the masters, filers or S3 gateways.
#[derive(Debug)]
pub(super) enum ServiceProblem<'a> {
    MastersHung {
        hung: &'a BTreeSet<String>,
        all: usize,
    },
    LeaderJustElected,
    /// The masters' maintenance scripts have these commands, which move or delete copies.
    HarmfulScripts(Vec<&'a str>),
    NoFiler,
    AllFilersHung(Vec<&'a str>),
    SomeFilersHung(Vec<&'a str>),
    OneFilerLeft {
        left: &'a str,
        gone: Vec<&'a str>,
    },
    MetadataStoreUnavailable {
        error: &'a str,
    },
    SettingsUnreadable {
        error: &'a str,
    },
    NoGateway,
    AllGatewaysHung(Vec<&'a str>),
    SomeGatewaysHung(Vec<&'a str>),
    OneGatewayLeft {
        left: &'a str,
        gone: Vec<&'a str>,
    },
}

impl ServiceProblem<'_> {
    pub(super) const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::MastersHung { .. } => (FindingCode::MastersHang, Severity::Warning),
            Self::LeaderJustElected => (FindingCode::MastersNew, Severity::Notice),
            Self::HarmfulScripts(_) => (FindingCode::MastersScripts, Severity::Warning),
            Self::NoFiler => (FindingCode::FilersNone, Severity::Critical),
            Self::AllFilersHung(_) => (FindingCode::FilersHang, Severity::Critical),
            Self::SomeFilersHung(_) => (FindingCode::FilersHang, Severity::Warning),
            Self::OneFilerLeft { .. } => (FindingCode::FilersOne, Severity::Warning),
            Self::MetadataStoreUnavailable { .. } => (FindingCode::FilersNames, Severity::Critical),
            Self::SettingsUnreadable { .. } => (FindingCode::FilersRules, Severity::Warning),
            Self::NoGateway => (FindingCode::GatewaysNone, Severity::Critical),
            Self::AllGatewaysHung(_) => (FindingCode::GatewaysHang, Severity::Critical),
            Self::SomeGatewaysHung(_) => (FindingCode::GatewaysHang, Severity::Warning),
            Self::OneGatewayLeft { .. } => (FindingCode::GatewaysOne, Severity::Warning),
        }
    }
}

/// A collection whose new data gets fewer copies than its policy's target.
#[derive(Debug)]
pub(super) struct Shortfall<'a> {
    pub(super) collection: &'a str,
    pub(super) copies: usize,
    pub(super) target: usize,
}

/// A policy that is not met, or data that no policy covers.
#[derive(Debug)]
pub(super) enum PolicyProblem<'a> {
    /// These collections cannot get even their minimum number of copies.
    Unwritable(Vec<&'a str>),
    NewDataBelowTarget(Vec<Shortfall<'a>>),
    /// Rules in `filer.conf` override a policy under these prefixes.
    Overridden(Vec<&'a str>),
    NoDefault {
        configured: Placement,
    },
    /// Server-side copies into `buckets` get the default `copies` and `minimum` instead of the bucket's own.
    BypassedByCopies {
        buckets: Vec<&'a str>,
        copies: usize,
        minimum: usize,
    },
}

impl PolicyProblem<'_> {
    pub(super) const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::Unwritable(_) => (FindingCode::BucketUnwritable, Severity::Critical),
            Self::NewDataBelowTarget(_) => (FindingCode::BucketFewerCopies, Severity::Warning),
            Self::Overridden(_) => (FindingCode::PolicyOverridden, Severity::Warning),
            Self::NoDefault { .. } => (FindingCode::PolicyNoDefault, Severity::Notice),
            Self::BypassedByCopies { .. } => (FindingCode::PolicyBypassed, Severity::Notice),
        }
    }
}
