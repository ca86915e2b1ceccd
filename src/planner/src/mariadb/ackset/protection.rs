//! Restores protection, the wait of each commit for an acknowledgement, after the ack set became empty.
//!
//! Rule: commits first wait for an acknowledgement again, then a replica receives the primary's whole binlog, and then
//! it joins. Invariant: the first member has every write that was committed unprotected, so its position is valid proof
//! in a failover (I5 in docs/protocol.md).

use quorate_model::mariadb::Evidence;
use quorate_model::{Change, NodeId};

use super::join::{check_join, propose};
use crate::mariadb::draft::Draft;
use crate::mariadb::explain::{AckSetChange, Action, Reason, Wait};
use crate::mariadb::view::{ClusterView, server_facts};

/// Takes the next step towards a non-empty ack set, or lets commits continue unprotected again if no replica is ready.
pub(super) fn restore(view: &ClusterView<'_>, primary: &NodeId, draft: &mut Draft) {
    let mut ready = None;
    for report in view.non_primaries().filter_map(|node| view.fresh_report(node)) {
        match check_join(view, primary, report) {
            Ok(why) => ready = ready.or(Some((report, why))),
            Err(waiting) => draft.wait_for(Action::Join(&report.node), Wait::Join(waiting), None),
        }
    }
    let Some((replica, why)) = ready else {
        if !view.state.unprotected && view.allows_unprotected() {
            propose_protection(view, primary, false, AckSetChange::ProtectionEnds, draft);
        }
        return;
    };
    let node = &replica.node;
    if view.state.unprotected {
        propose_protection(view, node, true, AckSetChange::ProtectionResumes(why), draft);
        return;
    }
    let semi_sync_primary = view
        .fresh_report(primary)
        .filter(|report| report.order_index >= view.state.protection_index)
        .and_then(server_facts)
        .filter(|facts| facts.semi_sync_primary_on);
    match semi_sync_primary {
        Some(primary_facts)
            if server_facts(replica)
                .is_some_and(|replica_facts| replica_facts.received.covers(&primary_facts.binlog_pos)) =>
        {
            let why = AckSetChange::JoinsAsFirstMember(&primary_facts.binlog_pos);
            propose(
                view,
                [(node.clone(), replica.incarnation.clone())].into(),
                node,
                why,
                draft,
            );
        }
        Some(primary_facts) => draft.wait_for(Action::Join(node), Wait::WholeBinlog(&primary_facts.binlog_pos), None),
        None => draft.wait_for(Action::Join(node), Wait::SemiSyncEnabled(primary), None),
    }
}

fn propose_protection(view: &ClusterView<'_>, about: &NodeId, on: bool, why: AckSetChange<'_>, draft: &mut Draft) {
    draft.because(about, Reason::AckSet(why));
    draft.change(Change::Protection {
        epoch: view.epoch(),
        on,
        evidence: vec![Evidence::new(about, why)],
    });
}
