//! Which replica may take over from a dead master. Redis checks nothing of this when it is told to.

use std::cmp::Reverse;

use quorate_model::redis::{Exclusion, NodeId, Sight, View};

use super::migrations::bound_for;
use super::picture::Picture;

/// How long before its master's end a replica's stream may have broken. Others hear of each other only every few seconds.
pub(super) const STALE_MAX_MS: u64 = 3_000;

/// The best replica, or why there is none.
pub(super) fn choose<'a>(picture: &Picture<'a>, master: &NodeId) -> Result<&'a NodeId, String> {
    let replicas = picture.views.iter().filter(|(_, view)| view.master() == Some(master));
    let mut fit: Vec<(&'a NodeId, &'a View)> = Vec::new();
    let mut unfit = Vec::new();
    for (id, view) in replicas {
        match objection(picture, master, view) {
            None => fit.push((id, view)),
            Some(why) => unfit.push(format!("{id} {why}")),
        }
    }
    // Whoever has the history in which the master was seen last is ahead of all others, whatever their offsets are.
    if fit.iter().any(|(_, view)| view.replication.behind_ms.is_some()) {
        fit.retain(|(_, view)| view.replication.behind_ms.is_some());
    }
    let Some((_, first)) = fit.first() else {
        return Err(if unfit.is_empty() {
            "it has no reachable replica".to_owned()
        } else {
            unfit.join("; ")
        });
    };
    if fit
        .iter()
        .any(|(_, view)| view.replication.history != first.replication.history)
    {
        return Err("its replicas have different replication IDs, so their offsets cannot be compared".to_owned());
    }
    let best = fit
        .iter()
        .max_by_key(|(id, view)| (view.replication.offset, Reverse(*id)));
    let (best, view) = *best.ok_or_else(String::new)?;
    // Whatever is known against a replica, it loses less than an eligible one that is behind it.
    let ahead = picture
        .views
        .iter()
        .filter(|(_, other)| !is_in_maintenance(other) && supersedes(other, view, master));
    let ahead = ahead.max_by_key(|(id, other)| (other.replication.offset, Reverse(**id)));
    let (best, view) = ahead.map_or((best, view), |(id, other)| (*id, *other));
    let mut withheld = picture
        .views
        .values()
        .filter(|other| is_in_maintenance(other) && supersedes(other, view, master));
    if let Some(other) = withheld.next().filter(|_| view.replication.behind_bytes != Some(0)) {
        return Err(format!(
            "{best} lacks writes that {} has, which is in maintenance mode",
            other.id
        ));
    }
    match view.replication.behind_bytes.zip(silent_replica(picture, master)) {
        Some((bytes @ 1.., other)) => Err(format!(
            "{best} lacks {bytes} bytes, and {other}, which may have them, is unreachable"
        )),
        _ => Ok(best),
    }
}

fn supersedes(other: &View, eligible: &View, master: &NodeId) -> bool {
    let stream = &other.replication;
    let is_whole = !stream.syncing && (stream.link_up || stream.down_ms.is_some());
    let is_ahead = stream.history == eligible.replication.history && stream.offset > eligible.replication.offset;
    other.master() == Some(master) && is_whole && is_ahead && knows_slots(other, master)
}

/// Whether a replica is known to lack more than it may.
pub(super) fn is_stale(picture: &Picture<'_>, master: &NodeId, replica: &View) -> bool {
    let stream = &replica.replication;
    (stream.behind_bytes > Some(0) || stream.excluded == Some(Exclusion::Lagging))
        && objection(picture, master, replica).is_some()
}

/// One whose process is there: it may have confirmed what the others lack.
pub(super) fn silent_replica<'a>(picture: &Picture<'a>, master: &NodeId) -> Option<&'a NodeId> {
    let follows = |id: &NodeId| picture.most_say(id, |line| line.master() == Some(master));
    picture
        .known()
        .find(|id| picture.sight(id) == Some(&Sight::Silent) && follows(id))
}

/// The replica that has most, however much it lacks.
pub(super) fn least_bad<'a>(picture: &Picture<'a>, master: &NodeId) -> Option<&'a NodeId> {
    let replicas = picture.views.iter().filter(|(_, view)| view.master() == Some(master));
    let usable = replicas.filter(|(_, view)| knows_slots(view, master) && !is_foreign(picture, view));
    let usable = usable.filter(|(_, view)| !is_in_maintenance(view));
    let best = usable.max_by_key(|(id, view)| (!view.replication.syncing, view.replication.offset, Reverse(**id)));
    best.map(|(id, _)| *id)
}

pub(super) fn is_in_maintenance(node: &View) -> bool {
    node.replication.excluded == Some(Exclusion::Maintenance)
}

fn knows_slots(replica: &View, master: &NodeId) -> bool {
    replica.nodes.get(master).is_some_and(|line| !line.slots.is_empty())
}

/// A replica that was told to follow another master keeps its keys and its offset until its first copy from that one.
fn is_foreign(picture: &Picture<'_>, replica: &View) -> bool {
    // Its own master was seen with this history. Another one may have it too: a replica that left the shard, and leads elsewhere now.
    if replica.replication.behind_ms.is_some() {
        return false;
    }
    let history = &replica.replication.history;
    let shares = |master: &View| {
        let inherited = master.replication.inherited.as_ref();
        master.replication.history == *history || inherited.is_some_and(|(former, _)| former == history)
    };
    let mut others = picture.views.iter().filter(|(id, _)| Some(**id) != replica.master());
    others.any(|(id, view)| view.master().is_none() && shares(view) && !picture.slots_of(Some(id)).is_empty())
}

/// Why this replica would lose more than the last moment.
fn objection(picture: &Picture<'_>, master: &NodeId, view: &View) -> Option<String> {
    let replication = &view.replication;
    if is_in_maintenance(view) {
        return Some("is in maintenance mode".to_owned());
    }
    if replication.syncing {
        return Some("has not finished its initial full sync".to_owned());
    }
    // A master that was started again begins at 0: its replica has everything there too.
    if replication.offset == 0 && view.keys == 0 {
        return Some("has no replication offset: it was never in sync, or nothing was ever written".to_owned());
    }
    if is_foreign(picture, view) {
        return Some("has the data of another shard".to_owned());
    }
    if !knows_slots(view, master) {
        return Some("does not know that it serves any slots".to_owned());
    }
    // Whoever barred it had seen the master's offset. A single look, as that of `quorate redis fix`, has not.
    if replication.barred && replication.behind_bytes.is_none() {
        return Some("is barred from elections because it may lack writes".to_owned());
    }
    // A mover or an agent has seen a later offset than anybody else. A mover marks only the replica that it waits for.
    let marked = picture
        .views
        .values()
        .filter(|it| it.master() == Some(master))
        .map(|it| &it.replication);
    let mut marked = marked.filter(|it| it.awaited_bytes > 0 && it.history == replication.history);
    if marked.any(|it| replication.offset < it.offset.saturating_add(it.awaited_bytes)) {
        return Some("lacks writes or migrated keys that only its master has".to_owned());
    }
    let lacks = |ms: u64, why: &str| format!("lacks the last {} s: {why}", ms.div_ceil(1000));
    if let Some(behind) = replication.behind_ms.filter(|behind| *behind > STALE_MAX_MS) {
        // A server that drops its stream while it is paused forgets its offset.
        return Some(match replication.offset {
            0 => "has an unknown replication offset".to_owned(),
            _ => lacks(behind, "it was lagging"),
        });
    }
    if replication.excluded == Some(Exclusion::Lagging) {
        return Some("is recorded as lagging and was not seen to catch up".to_owned());
    }
    // Keys that a move has brought are gone at their sender, however old they are.
    if let Some(bytes @ 1..) = replication.behind_bytes
        && bound_for(picture, master).next().is_some()
    {
        return Some(format!(
            "lacks {bytes} bytes, which may be keys that were migrating to its master"
        ));
    }
    // An impostor at the master's address: it may have handed on its emptiness already.
    if replication.link_up {
        return (view.keys == 0).then(|| "now replicates from another master, and is empty".to_owned());
    }
    let Some(down) = replication.down_ms else {
        return Some(format!(
            "has {} keys, but was not in sync since it was started",
            view.keys
        ));
    };
    let broke = view.at_unix_ms.saturating_sub(down);
    let heard = picture.others(master).map(|(_, line)| line.heard_unix_ms).max();
    let stale = heard.unwrap_or(0).saturating_sub(broke);
    (stale > STALE_MAX_MS).then(|| lacks(stale, "its replication link was down for that long"))
}
