//! The text of findings about volumes.

use std::collections::BTreeSet;

use quorate_model::Finding;
use quorate_model::seaweedfs::collection_label;

use super::joined;
use crate::seaweedfs::problems::{Irregular, VolumeProblem};

/// The most volumes, buckets or servers that the finding for lost volumes names.
const NAMED_MAX: usize = 5;

impl From<VolumeProblem<'_>> for Finding {
    fn from(found: VolumeProblem<'_>) -> Self {
        let (code, severity) = found.classify();
        Self::new(code, severity, problem(&found), remedy(&found))
    }
}

fn problem(found: &VolumeProblem<'_>) -> String {
    match found {
        VolumeProblem::TooFewCopies { volumes, fewest, .. } => too_few_copies(*volumes, *fewest),
        VolumeProblem::TooManyCopies { volumes } => {
            format!("{} too many copies, which stops writes there", volumes_have(*volumes))
        }
        VolumeProblem::NoCopyLeft {
            volumes, collections, ..
        } => format!(
            "{} no copy left, for example {}: objects in {} cannot be read",
            volumes_have(volumes.len()),
            first_few(volumes),
            first_few(BTreeSet::from_iter(collections.iter().map(|it| collection_label(it))))
        ),
        VolumeProblem::CopiesDiffer {
            volumes,
            missing_objects,
        } => format!(
            "{} copies that lack objects, {missing_objects} altogether: a server came back with an old copy, or some \
             were written while copies moved",
            volumes_have(*volumes)
        ),
        VolumeProblem::CopiesNotCompared { volumes } => format!(
            "{} a copy that has returned and may lack objects",
            volumes_have(*volumes)
        ),
        VolumeProblem::TornCopies {
            volumes, example, at, ..
        } => format!(
            "{} a copy whose files are broken or gone, after a crash or on a bad disk, for example {example} at {}",
            volumes_have(*volumes),
            joined(at)
        ),
        VolumeProblem::CorruptObjects { objects, example, at } => {
            format!("{objects} objects do not match their checksums, for example in volume {example} at {at}")
        }
        VolumeProblem::Irregular {
            kind,
            volumes,
            example,
            at,
            ..
        } => {
            let (have, (what, _)) = (volumes_have(*volumes), irregularity(*kind));
            format!("{have} {what}, for example {example} at {}", joined(at))
        }
        VolumeProblem::BelowPolicy { volumes, .. } => {
            format!("{} fewer copies than the policy's target", volumes_have(*volumes))
        }
        VolumeProblem::OnDrainingServer { volumes, server, .. } => format!(
            "{} a copy on a draining server, for example on {server}",
            volumes_have(*volumes)
        ),
        VolumeProblem::TooFewShards {
            volumes,
            example,
            shards,
            needed,
        } => format!(
            "{volumes} erasure-coded volumes lack shards and cannot be read: {example}, for example, has {shards} and \
             needs {needed}"
        ),
        VolumeProblem::ShardsDependOnServer {
            volumes,
            example,
            server,
        } => format!(
            "{volumes} erasure-coded volumes would be lost with one server: {example}, for example, with {server}"
        ),
    }
}

fn too_few_copies(volumes: usize, fewest: usize) -> String {
    match fewest {
        1 => format!("{} too few copies, down to a single one", volumes_have(volumes)),
        _ => format!("{} too few copies, but {fewest} at least", volumes_have(volumes)),
    }
}

/// Empty if the repair is automatic.
fn remedy(found: &VolumeProblem<'_>) -> String {
    match found {
        VolumeProblem::TooManyCopies { .. }
        | VolumeProblem::CopiesDiffer { .. }
        | VolumeProblem::CopiesNotCompared { .. }
        | VolumeProblem::TornCopies { unrepairable: 0, .. }
        | VolumeProblem::Irregular { unrepairable: 0, .. }
        | VolumeProblem::BelowPolicy { unrepairable: 0, .. }
        | VolumeProblem::OnDrainingServer { unrepairable: 0, .. } => String::new(),
        VolumeProblem::TooFewCopies { unrepairable, .. } => {
            unrepairable.first().map_or_else(String::new, |(id, placement)| {
                format!(
                    "for {} of them no server has room in the right place, for example for {id} with the replication \
                 {placement}: start the lost one, add another, free space where a disk is nearly full, or raise `-max`",
                    unrepairable.len()
                )
            })
        }
        VolumeProblem::NoCopyLeft {
            holders,
            are_holders_up: true,
            ..
        } => format!(
            "{} deleted them after a disk error, or came back without them. An agent restores deleted files once it \
             can read them, except during a pause or maintenance; see its log. Otherwise bring back the old disk, or \
             restore these buckets from elsewhere. Other servers may have older, unmounted copies: look for \
             BUCKET_ID.dat in their directories, which a restart loads",
            first_few(holders)
        ),
        VolumeProblem::NoCopyLeft { holders, .. } => format!("restart {} with its data", first_few(holders)),
        VolumeProblem::TornCopies {
            unrepairable, example, ..
        } => format!(
            "{unrepairable} of them have no intact copy, so nothing is changed; they can be read. Start servers that are \
             down, or drop the unfinished writes in `weed shell`: `volume.mark -writable -volumeId {example} -node \
             ADDRESS` for each copy, then `volume.vacuum -garbageThreshold 0 -volumeId {example}`"
        ),
        VolumeProblem::CorruptObjects { .. } => String::from(
            "check that disk. What no other copy has must be uploaded again; `fs.verify` in `weed shell` names the \
             files",
        ),
        VolumeProblem::Irregular { kind, .. } => irregularity(*kind).1.to_owned(),
        VolumeProblem::BelowPolicy { .. } => String::from(
            "for some there is no server with room in the right place: add one, free space where a disk is nearly \
             full, or raise `-max`",
        ),
        VolumeProblem::OnDrainingServer { unrepairable, .. } => {
            format!("{unrepairable} of them fit on no other server: add one, or raise `-max`")
        }
        VolumeProblem::TooFewShards { .. } => "start the volume servers that are down, with their data".to_owned(),
        VolumeProblem::ShardsDependOnServer { .. } => String::from(
            "in `weed shell`: `ec.rebuild` and `ec.balance` with four volume servers or more, `ec.decode` with fewer",
        ),
    }
}

/// What such a volume has, and the remedy if no step repairs it.
const fn irregularity(kind: Irregular) -> (&'static str, &'static str) {
    match kind {
        Irregular::Duplicate => (
            "the id of another bucket's volume",
            "they are not repaired. Copy the objects of one of the buckets elsewhere, then `volume.unmount` its copies \
             in `weed shell`",
        ),
        Irregular::Encoded => (
            "both copies and erasure-coded shards",
            "they are not repaired. If that lasts, repeat `ec.encode` or `ec.decode` in `weed shell`",
        ),
        Irregular::ReplicationMismatch => (
            "copies that disagree on their replication",
            "there are too few servers for the higher one: start servers that are down, or set the right one with \
             `volume.configure.replication` in `weed shell`",
        ),
        Irregular::Misplaced => (
            "copies that must not share a rack or data center, but do",
            "add capacity in another one, and check each server's `-rack`; `volume.move` in `weed shell` moves a copy",
        ),
    }
}

fn volumes_have(count: usize) -> String {
    match count {
        1 => "1 volume has".to_owned(),
        _ => format!("{count} volumes have"),
    }
}

fn first_few(names: impl IntoIterator<Item = impl ToString>) -> String {
    joined(names.into_iter().take(NAMED_MAX))
}
