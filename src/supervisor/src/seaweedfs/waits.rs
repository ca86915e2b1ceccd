//! Describes what a repair step waits for, for the status and for jobs.

use quorate_planner::seaweedfs::WaitReason;

use super::RepairError;

pub(super) fn describe_lock_error(error: &RepairError) -> String {
    match error {
        RepairError::LockHeld(why) => {
            format!("SeaweedFS's lock ({why}); if a `weed shell` holds it, run `unlock` there")
        }
        RepairError::LockUnavailable(why) | RepairError::Failed(why) => {
            format!("SeaweedFS's lock from the leading master ({why})")
        }
    }
}

pub(super) fn describe_wait(wait: &WaitReason) -> String {
    match wait {
        WaitReason::Grace => "the end of the grace period, in case the server is only restarting",
        WaitReason::Stability => "ten seconds in which no volume server comes or goes, and readable policies",
        WaitReason::Maintenance => "the end of a server's maintenance",
        WaitReason::Space => "disk space above the target server's minimum",
        WaitReason::Verification => "a scrub of the volume, which had a corrupt copy",
        WaitReason::Failed { why, .. } => return format!("the next attempt; the last one failed ({why})"),
    }
    .to_owned()
}
