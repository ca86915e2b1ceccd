//! Maps SeaweedFS's error texts to a type. Its servers return no error codes, so this is the only place that reads them.

use crate::Error;

/// Parts of the server's error messages for an object that cannot be read as its index describes it.
const CORRUPT: [&str; 6] = [
    "CRC",
    "EOF",
    "size mismatch",
    "entry not found",
    "out of range",
    "input/output error",
];
/// The server's error messages for a deleted or expired object. 4.48 appends the id: `needle not found 7`.
const GONE: [&str; 3] = ["not found", "needle not found", "already deleted"];

/// A server's error that changes what the client does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerErrorKind {
    /// Another client holds the admin lock.
    LockHeld,
    /// A new leading master is still waiting for the volume servers to register.
    MasterWarmingUp,
    /// A master pings only the servers that are registered with it.
    UnknownPingTarget,
    /// The filer has no such entry.
    NoSuchEntry,
    /// The filer's rule for the path forbids writes.
    PathReadOnly,
    /// The volume server has no mounted copy.
    VolumeNotMounted,
    /// A file of the volume does not exist.
    NoSuchFile,
    /// The object is deleted, has expired, or never existed.
    ObjectGone,
    /// The object cannot be read as its index describes it.
    ObjectCorrupt,
}

impl ServerErrorKind {
    /// Classifies the error `text` of a gRPC `method`. The same words mean different things for different methods.
    pub(crate) fn of(method: &str, text: &str) -> Option<Self> {
        Some(match method {
            "LeaseAdminToken" if text.contains("already locked") => Self::LockHeld,
            "LookupVolume" if text.contains("warming up") => Self::MasterWarmingUp,
            "Ping" if text.contains("unknown ping target") => Self::UnknownPingTarget,
            "LookupDirectoryEntry" if text.contains("no entry is found") => Self::NoSuchEntry,
            "AssignVolume" if text.contains("read only") => Self::PathReadOnly,
            "VolumeStatus" if text.contains("not found") => Self::VolumeNotMounted,
            "CopyFile" if text.ends_with("no such file or directory") => Self::NoSuchFile,
            "VolumeNeedleStatus" if GONE.contains(&without_number(text)) => Self::ObjectGone,
            "VolumeNeedleStatus" if CORRUPT.iter().any(|part| text.contains(part)) => Self::ObjectCorrupt,
            _ => return None,
        })
    }

    /// Whether `error` is of this kind.
    pub(crate) fn matches(self, error: &Error) -> bool {
        matches!(error, Error::Refused { call, reason, .. } if Self::of(call, reason) == Some(self))
    }
}

fn without_number(reason: &str) -> &str {
    reason.trim_end_matches(|last: char| last.is_ascii_digit()).trim_end()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn not_found_is_classified_by_its_method() {
        for (method, text, expected) in [
            (
                "VolumeStatus",
                "not found volume id 7",
                Some(ServerErrorKind::VolumeNotMounted),
            ),
            (
                "VolumeNeedleStatus",
                "needle not found 7",
                Some(ServerErrorKind::ObjectGone),
            ),
            (
                "VolumeNeedleStatus",
                "entry not found: offset 8",
                Some(ServerErrorKind::ObjectCorrupt),
            ),
            ("VolumeNeedleStatus", "volume 7 not found", None),
            ("CopyFile", "not found volume id 7", None),
        ] {
            assert_eq!(ServerErrorKind::of(method, text), expected, "{method}: {text}");
        }
    }
}
