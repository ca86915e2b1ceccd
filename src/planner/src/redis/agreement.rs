//! What is mended without being asked.

use std::time::Duration;

use quorate_model::redis::{Due, Examination, Grace, Opinion, SLOTS, Trouble};
use quorate_model::{Moment, Severity};

use super::maintenance::MAINTENANCE;

/// An outage is mended once it was seen in two looks in a row.
const OUTAGE: Duration = Duration::from_millis(150);
/// Tools that take a node out reset it within milliseconds after the others have forgotten it.
const FORGOTTEN: Duration = Duration::from_secs(1);
/// A replica that is restarted is mostly back by then. A spare one needs a full copy.
const SPARE: Duration = Duration::from_secs(2);
/// Writes with `durability: replicated` wait while the only replica is barred.
const READMITTED: Duration = Duration::from_millis(500);
/// A master that is restarted with its data is mostly back by then.
const LOST: Duration = Duration::from_secs(5);
/// Replicas that were just added may be on their way to other masters.
const MISPLACED: Duration = Duration::from_secs(5);
/// A person who empties a node on purpose makes the others forget it at once.
const REPLACED: Duration = Duration::from_secs(5);

/// The troubles that have lasted for long enough, of those with a repair.
pub fn due<'a>(found: &'a Examination, due: &'a Due, grace: Grace, now: Moment) -> impl Iterator<Item = &'a Trouble> {
    let is_due = move |trouble: &&Trouble| due_at(found, due, grace, trouble).is_some_and(|at| at <= now);
    found.troubles.iter().filter(is_due)
}

/// When a trouble will have lasted for long enough; none if it has no repair.
#[must_use]
pub fn due_at(found: &Examination, due: &Due, grace: Grace, trouble: &Trouble) -> Option<Moment> {
    Some(due.since(trouble.steps())?.after(patience(found, grace, trouble)))
}

/// Whether so many others would mend a trouble in the same way.
#[must_use]
pub fn agree(trouble: &Trouble, others: &[Opinion], needed: usize) -> bool {
    let steps = trouble.next_steps();
    let agreeing = others
        .iter()
        .filter(|other| steps.iter().all(|step| other.steps.contains(step)));
    agreeing.count() >= needed
}

fn patience(found: &Examination, grace: Grace, trouble: &Trouble) -> Duration {
    let whole = found.served == usize::from(SLOTS);
    let alone = found.shards.iter().any(|shard| shard.replicas.is_empty());
    match trouble.code.as_str() {
        // A cluster that is being formed is not whole yet, and gets its slots one after the other.
        "slots.unowned" => grace.unassigned,
        "node.replaced" => REPLACED,
        // The name of a node whose disk was replaced is the reason to take the empty server in.
        "node.ghost" if !alone && found.troubles.iter().all(|it| it.code != "node.replaced") => REPLACED,
        "master.empty" if whole && alone => grace.unassigned,
        "node.unknown" if whole => FORGOTTEN,
        "master.alone" => SPARE,
        "replica.barred" => READMITTED,
        "slot.open" => grace.open_slot,
        "shard.lost" => LOST,
        "shard.one_host" => MISPLACED,
        // Its master has no second copy until it is told the new address.
        "replica.astray" | MAINTENANCE => OUTAGE,
        _ if trouble.severity == Severity::Critical => OUTAGE,
        _ => grace.harmless,
    }
}
