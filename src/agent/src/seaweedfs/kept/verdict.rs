//! Decides what happens to a copy that the server has deleted.
//!
//! Inputs: the copy's files, the volume's other copies, and the latest search for entries that refer to it. Rule: a copy
//! is restored if an entry refers to its volume, and discarded once two searches have found none. Invariants: a failed
//! search discards nothing, and a copy is not mounted if the volume has moved on without it.

use std::time::Duration;

use quorate_model::agent::AutomationBlocker;

/// The delay before the first decision, in which a deletion on request reaches the other copies.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(2);
/// The least time between two searches that find nothing. One alone can miss an entry that is being renamed.
const CONFIRM_AFTER: Duration = Duration::from_secs(30);
/// An upload's entry is written after its chunks, so a copy is kept this long unless its bucket was deleted.
const UPLOAD_TIME: Duration = Duration::from_hours(1);
/// An older answer is not acted on: the bucket may have been deleted since.
const ANSWER_TTL: Duration = Duration::from_secs(10);
/// How long a restore waits for the end of the data to become readable, without which the copy takes no writes.
const END_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a copy is kept after the server has received a new one.
const SUPERSEDED_RETENTION: Duration = Duration::from_hours(24);
/// How long the last copy is kept in a cluster without filers, where nothing shows whether it is needed.
const UNKNOWN_RETENTION: Duration = Duration::from_hours(7 * 24);

/// The result of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Referenced,
    /// `searches` in a row have found no entry.
    Unreferenced {
        searches: u32,
        is_bucket_deleted: bool,
    },
    NoFiler,
    Failed,
}

/// The state of a copy's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// Empty, expired, erasure-coded or moved to remote storage.
    Obsolete,
    /// The server has had a newer copy since.
    Superseded,
    /// The server could not load the files.
    Unreadable,
    Readable {
        revision: u32,
        is_end_intact: bool,
    },
}

/// The mounted copies on other servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Others {
    /// Whether they are all that the volume needs.
    pub(super) are_enough: bool,
    /// Their highest compaction revision.
    pub(super) revision: u32,
}

/// What is known about one deleted copy.
#[derive(Debug, Clone, Copy)]
pub(super) struct CopyState {
    pub(super) content: Content,
    pub(super) others: Option<Others>,
    /// The latest search, and the time since its end.
    pub(super) search: Option<(Answer, Duration)>,
    /// The time since this agent noticed the deletion.
    pub(super) age: Duration,
    /// The time since the deletion by the wall clock, which spans restarts.
    pub(super) kept_for: Duration,
    pub(super) blocker: Option<AutomationBlocker>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Wait(Duration),
    Search,
    Discard,
    /// Restore the files, and mount them.
    Mount,
    /// Restore the files as an unmounted copy, which repairs can read and which is deleted once it is verified as redundant.
    Quarantine,
}

/// The delay before the next attempt for a copy that was deleted `age` ago.
pub(super) fn retry_after(age: Duration) -> Duration {
    (age / 10).clamp(SETTLE_TIME, CONFIRM_AFTER)
}

pub(super) fn decide(copy_state: &CopyState) -> Verdict {
    let retry = retry_after(copy_state.age);
    match copy_state.content {
        Content::Obsolete => return Verdict::Discard,
        Content::Superseded if copy_state.kept_for >= SUPERSEDED_RETENTION => return Verdict::Discard,
        Content::Superseded => return Verdict::Wait(UPLOAD_TIME),
        Content::Unreadable | Content::Readable { .. } => {}
    }
    let Some((answer, since)) = copy_state.search else {
        return Verdict::Search;
    };
    let search_after = |interval: Duration| match interval.saturating_sub(since) {
        Duration::ZERO => Verdict::Search,
        left => Verdict::Wait(left),
    };
    // A search can read every entry, so the intervals double.
    let searched_at = copy_state.age.saturating_sub(since);
    let backoff = searched_at.clamp(CONFIRM_AFTER, UPLOAD_TIME);
    match answer {
        // The agent's own time counts too, since a wrong clock must not end the retention while the filers start.
        Answer::NoFiler if copy_state.others.is_none() => {
            if copy_state.kept_for >= UNKNOWN_RETENTION && copy_state.age >= UPLOAD_TIME {
                Verdict::Discard
            } else {
                search_after(retry)
            }
        }
        Answer::Referenced | Answer::NoFiler => match restoration(copy_state) {
            Some(verdict) if since < ANSWER_TTL => verdict,
            None if since < backoff => Verdict::Wait(retry),
            Some(_) | None => Verdict::Search,
        },
        Answer::Unreferenced { searches: ..=1, .. } => search_after(CONFIRM_AFTER),
        Answer::Unreferenced { is_bucket_deleted, .. } if is_bucket_deleted || searched_at >= UPLOAD_TIME => {
            Verdict::Discard
        }
        Answer::Unreferenced { .. } => search_after(backoff),
        Answer::Failed => search_after(retry),
    }
}

/// How a needed copy is restored, if that is possible now. `repair: manual` does not defer it, since it only undoes the
/// server's action.
fn restoration(copy_state: &CopyState) -> Option<Verdict> {
    let Content::Readable {
        revision,
        is_end_intact,
    } = copy_state.content
    else {
        return None;
    };
    let is_allowed = matches!(copy_state.blocker, None | Some(AutomationBlocker::Manual));
    let is_outdated = copy_state
        .others
        .is_some_and(|it| it.are_enough || it.revision > revision);
    let verdict = if is_outdated {
        Verdict::Quarantine
    } else {
        Verdict::Mount
    };
    (is_allowed && (is_end_intact || copy_state.age >= END_TIMEOUT)).then_some(verdict)
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: Duration = Duration::from_hours(365 * 24);

    fn after(answer: Answer, age: Duration) -> CopyState {
        CopyState {
            content: Content::Readable {
                revision: 1,
                is_end_intact: true,
            },
            others: None,
            search: Some((answer, Duration::ZERO)),
            age,
            kept_for: age,
            blocker: None,
        }
    }

    fn waits(copy_state: &CopyState) -> bool {
        matches!(decide(copy_state), Verdict::Wait(_))
    }

    #[test]
    fn a_needed_copy_is_mounted_only_if_the_volume_has_not_moved_on() {
        let needed = after(Answer::Referenced, SETTLE_TIME);
        let beside = |are_enough, revision| {
            let others = Some(Others { are_enough, revision });
            decide(&CopyState { others, ..needed })
        };
        assert_eq!([decide(&needed), beside(false, 1)], [Verdict::Mount; 2]);
        assert_eq!([beside(true, 1), beside(false, 2)], [Verdict::Quarantine; 2]);
        let search = Some((Answer::Referenced, ANSWER_TTL));
        assert_eq!(decide(&CopyState { search, ..needed }), Verdict::Search);
    }

    #[test]
    fn a_needed_copy_outlasts_a_pause_and_any_read_errors() {
        let needed = after(Answer::Referenced, YEAR);
        let (blocker, content) = (Some(AutomationBlocker::Paused), Content::Unreadable);
        assert!(waits(&CopyState { blocker, ..needed }) && waits(&CopyState { content, ..needed }));
        let blocker = Some(AutomationBlocker::Manual);
        assert_eq!(decide(&CopyState { blocker, ..needed }), Verdict::Mount);
    }

    #[test]
    fn discarding_takes_two_complete_searches_and_time_for_uploads() {
        let missed = |searches, is_bucket_deleted, age| {
            after(
                Answer::Unreferenced {
                    searches,
                    is_bucket_deleted,
                },
                age,
            )
        };
        assert!(waits(&after(Answer::Failed, YEAR)) && waits(&missed(1, true, YEAR)));
        assert!(waits(&missed(5, false, UPLOAD_TIME / 2)));
        for copy_state in [missed(2, true, CONFIRM_AFTER), missed(2, false, UPLOAD_TIME)] {
            let blocker = Some(AutomationBlocker::Paused);
            assert_eq!(decide(&CopyState { blocker, ..copy_state }), Verdict::Discard);
        }
    }

    #[test]
    fn copies_that_no_search_can_judge_are_kept_for_a_limited_time() {
        let superseded = |age| CopyState {
            content: Content::Superseded,
            ..after(Answer::Referenced, age)
        };
        let wrong_clock = CopyState {
            kept_for: YEAR,
            ..after(Answer::NoFiler, SETTLE_TIME)
        };
        assert!(waits(&superseded(UPLOAD_TIME)) && waits(&after(Answer::NoFiler, UPLOAD_TIME)) && waits(&wrong_clock));
        for copy_state in [
            superseded(SUPERSEDED_RETENTION),
            after(Answer::NoFiler, UNKNOWN_RETENTION),
        ] {
            assert_eq!(decide(&copy_state), Verdict::Discard);
        }
    }
}
