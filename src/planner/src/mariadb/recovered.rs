//! Reopens a primary that crashed during a pause and recovered by itself.
//!
//! Rule: it was not stopped deliberately, has the same directory, and has everything that each ack set member received.
//! This is the only epoch that the planner begins during a pause (I19 in docs/protocol.md). It changes no role, and the
//! alternative is an outage until an operator acts.

use quorate_model::NodeId;
use quorate_model::mariadb::Evidence;

use super::explain::{EpochFact, NotRecovered};
use super::rewound::{rewound, vouches};
use super::view::{ClusterView, server_facts};

/// Returns the evidence that the last primary may reopen, or why it may not.
pub(crate) fn check_recovered<'a>(view: &ClusterView<'a>) -> Result<Vec<Evidence>, NotRecovered<'a>> {
    let Some(primary) = view.state.primary.as_ref() else {
        return Err(NotRecovered::ElectionInProgress);
    };
    if view.observed.deliberately_stopped.contains(primary) {
        return Err(NotRecovered::StoppedOnPurpose(primary));
    }
    let Some(report) = view.fresh_report(primary) else {
        return Err(NotRecovered::Silent(primary, view.silence(primary)));
    };
    let primary_facts = server_facts(report)
        .filter(|facts| report.vouch && !facts.semi_sync_primary_on)
        .ok_or(NotRecovered::NotRestarted(primary))?;
    if !view.is_registered(report) {
        return Err(NotRecovered::DirectoryReplaced(primary));
    }
    if let Some(gtid) = view.errant_gtids(primary_facts).first() {
        return Err(NotRecovered::Errant(primary, *gtid));
    }
    if !primary_facts.received.covers(&view.state.required) {
        return Err(NotRecovered::BelowRequired(primary, &view.state.required));
    }
    if let Some(rewind) = rewound(view, report) {
        return Err(NotRecovered::Rewound(rewind));
    }
    let mut evidence = vec![Evidence::new(
        primary,
        EpochFact::RecoveredInPause(&primary_facts.received),
    )];
    for (member, incarnation) in &view.state.ack_set {
        let member_facts = view
            .fresh_report(member)
            .filter(|report| report.incarnation == *incarnation && vouches(view, report))
            .and_then(server_facts)
            .ok_or(NotRecovered::MemberPositionUnknown { member, primary })?;
        if !primary_facts.received.covers(&member_facts.received) {
            return Err(NotRecovered::MemberAhead { member, primary });
        }
        evidence.push(Evidence::new(member, EpochFact::ReceivedNoMore(&member_facts.received)));
    }
    Ok(evidence)
}

/// The only node that may be elected, if the epoch began during a pause that is still in force.
pub(crate) fn sole_candidate_in_pause<'a>(view: &ClusterView<'a>) -> Option<&'a NodeId> {
    let operation = view.state.operation.as_ref()?;
    let last = view.state.timeline.terms().last()?;
    (operation.in_pause && view.state.paused.is_some()).then_some(&last.node)
}
