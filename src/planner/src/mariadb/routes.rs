//! Builds the route table.
//!
//! Rule: the primary is writable only in an open epoch. A replica is readable if it follows the primary with little lag
//! or, while there is no working primary, has applied its relay log. Nodes in maintenance serve no replica reads.

use quorate_model::mariadb::{Admission, Endpoint, IoThread, Phase, Progress, ProxyState, RouteTable};
use quorate_model::{Cause, NodeId};

use super::draft::Draft;
use super::view::{ClusterView, is_revoked_for, server_facts};
use super::{begin, suspect};

/// A replica further behind than this serves no reads.
const READ_LAG_MAX_MS: u64 = 5_000;

/// The route table for the committed state. The sender assigns its revision.
pub(crate) fn table(view: &ClusterView<'_>) -> RouteTable {
    let endpoint = |node: &NodeId| {
        view.spec.nodes.get(node).map(|spec| Endpoint {
            node: node.clone(),
            door: spec.door.clone(),
        })
    };
    let primary_in_phase = |phase| {
        let primary = view.state.primary.as_ref().filter(|_| view.state.phase == phase);
        primary.and_then(endpoint)
    };
    // If any router may connect, no failover waits for each to report that it has closed its older connections. A
    // router may then leave that confirmation to its next regular report.
    let lazy_confirmation = view.state.routers == Admission::Any;
    let lost = is_failover_deferred(view);
    let (readers, mut standby): (Vec<_>, Vec<_>) = view.non_primaries().partition(|node| {
        !view.in_maintenance(node) && (readable(view, node) || readable_without_primary(view, node, lost))
    });
    // A primary that is also in `standby` is lost. It stays `writable`, because its epoch is open and it may return.
    standby.extend(view.state.primary.as_ref().filter(|_| lost));
    RouteTable {
        cluster: view.spec.cluster.clone(),
        epoch: view.epoch(),
        index: view.state.index,
        revision: 0,
        writable: primary_in_phase(Phase::Open),
        // Connecting to the candidate early saves a millisecond, but one more table for ten thousand routers costs a
        // hundred.
        elected: primary_in_phase(Phase::Elected).filter(|_| !lazy_confirmation),
        readable: readers.into_iter().filter_map(endpoint).collect(),
        standby: standby.into_iter().filter_map(endpoint).collect(),
        lazy_confirmation,
    }
}

fn readable(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let Some(report) = view.fresh_report(node) else {
        return false;
    };
    let is_following = matches!(&report.progress, Progress::Following { epoch, source }
        if *epoch == view.epoch() && Some(source) == view.state.primary.as_ref());
    is_following
        // The last facts of a stuck server still appear healthy.
        && view.stall(node).is_none()
        && server_facts(report).is_some_and(|facts| {
            facts.io_thread == IoThread::Yes && facts.applier_running && facts.lag_ms.is_none_or(|lag| lag <= READ_LAG_MAX_MS)
        })
}

/// Whether the primary of the open epoch is down or silent, and no failover begins.
fn is_failover_deferred(view: &ClusterView<'_>) -> bool {
    let mut draft = Draft::new(view.state);
    view.state.phase == Phase::Open
        && suspect::primary(view, &mut draft).is_some_and(|suspicion| {
            let is_down_or_silent = matches!(suspicion.cause, Cause::PrimaryDown | Cause::PrimarySilent);
            begin::begin(view, suspicion, &mut draft);
            is_down_or_silent && draft.changes.is_empty()
        })
}

/// Whether a replica serves reads without a primary. It must have applied its relay log, so that no reader's lock delays a promotion.
fn readable_without_primary(view: &ClusterView<'_>, node: &NodeId, primary_lost: bool) -> bool {
    let Some(report) = view.fresh_report(node) else {
        return false;
    };
    let epoch = view.epoch();
    let awaits_primary = match view.state.phase {
        Phase::Open => primary_lost,
        Phase::Revoking => is_revoked_for(report, epoch) && view.state.deposed.as_ref() != Some(node),
        Phase::Forming | Phase::Elected => false,
    };
    awaits_primary
        && report.proxy_state == ProxyState::ReadOnly { epoch }
        && view.state.ack_set.contains_key(node)
        && view.is_registered(report)
        && view.stall(node).is_none()
        && server_facts(report).is_some_and(|facts| {
            facts.applied.covers(&facts.received) && facts.local_change.is_none() && view.errant_gtids(facts).is_empty()
        })
}
