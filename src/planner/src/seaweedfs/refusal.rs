//! The reasons for refusing an operator's request, and the warnings that accompany an accepted one.

use quorate_model::seaweedfs::{FailureDomain, Placement, VolumeId};

/// A refused request, as text for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The problem.
    pub why: String,
    /// The next step.
    pub hint: String,
}

/// Why a policy edit or a drain is refused. `name` is a bucket, a directory or the default policy.
#[derive(Debug, Clone, Copy)]
pub(super) enum Refusal<'a> {
    InvalidName {
        name: &'a str,
    },
    CopiesNotGiven {
        name: &'a str,
    },
    MinimumOutOfRange {
        minimum: usize,
        copies: usize,
    },
    /// SeaweedFS can place at most `max_copies` copies in separate failure domains of this kind.
    CopiesOutOfRange {
        copies: usize,
        failure_domain: FailureDomain,
        max_copies: usize,
    },
    NoPolicyToRemove {
        name: &'a str,
    },
    WouldStopWrites {
        name: &'a str,
        minimum: usize,
        failure_domain: FailureDomain,
    },
    DirectoryOverlapsBuckets {
        path: &'a str,
        buckets: &'a str,
    },
    DirectoryInOtherCollection {
        path: &'a str,
        other: &'a str,
    },
    ServerNotRunning {
        server: &'a str,
    },
    ServerHasShards {
        server: &'a str,
        volumes: usize,
    },
    NoTargetForVolume {
        server: &'a str,
        volume: VolumeId,
        placement: Placement,
    },
}

/// A consequence of a policy edit that the operator may not expect.
#[derive(Debug, Clone, Copy)]
pub(super) enum Caveat {
    FewerCopiesThanConfigured {
        copies: usize,
        configured: usize,
    },
    SingleCopyAllowed,
    /// A directory's existing files are not moved to its collection.
    ExistingFilesUnchanged,
    NoVolumesYet,
    /// After a removal, no policy raises these volumes to the configured number of copies.
    VolumesStayBelowConfigured {
        volumes: usize,
        configured: usize,
    },
}
