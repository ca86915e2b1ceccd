//! Keeps `weed filer -s3` stopped while the supervisors fence its host (docs/decisions/seaweedfs-hangs.md).
//!
//! Invariant: the filer stays stopped only while the masters list a filer on another host, so serving does not depend on
//! the supervisors ending the fence.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::agent::{LinkProbe, ProcessState};
use quorate_model::seaweedfs::{AgentReport, Member, MemberKind};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::decision::{Trigger, may_restart};
use super::gateway::{Monitor, own_filer};
use crate::host::node::Node;
use crate::host::ticks::next_tick;

/// The interval between reads of the order.
const POLL_EVERY: Duration = Duration::from_millis(250);
/// The interval between reads of the metadata store, and their timeout.
const STORE_EVERY: Duration = Duration::from_secs(1);
/// The filer starts once no other has been listed for this long. An election empties the list for less time.
const ALONE_MAX: Duration = Duration::from_secs(30);

/// Returns when the filer must stop. Until then it reports whether the filer can read its store.
pub(super) async fn wait_until_fenced(node: &Node<AgentReport>, monitor: &Monitor<'_>) {
    let ordered = async {
        while !(is_ordered(node)
            && has_substitute(node, monitor)
            && may_restart(Trigger::HostFenced, node.automation_blocker()).is_ok())
        {
            next_tick(POLL_EVERY).await;
        }
        warn!("the supervisors have fenced this host for a network fault: the filer stops, so that it holds no locks");
    };
    let checks = async {
        loop {
            sleep(STORE_EVERY).await;
            let is_checked = node.state_dir().is_some() && node.status().is_filer_with_gateway();
            if is_checked && let Some(own) = own_filer(monitor.command) {
                let read = timeout(STORE_EVERY, Box::pin(monitor.client.check_filer(&own))).await;
                node.update(|report| report.store_fails = !matches!(read, Ok(Ok(()))));
            }
        }
    };
    tokio::select! {
        () = ordered => {}
        () = checks => {}
    }
}

/// Returns when the stopped filer must start again.
pub(super) async fn wait_until_unfenced(node: &Node<AgentReport>, monitor: &Monitor<'_>) {
    node.set_state(ProcessState::Waiting);
    let mut substituted_at = Clock.now();
    while is_ordered(node) && Clock.now().since(substituted_at) < ALONE_MAX {
        next_tick(POLL_EVERY).await;
        if has_substitute(node, monitor) {
            substituted_at = Clock.now();
        }
    }
    info!("the fence has ended, or no other filer is left: the filer starts");
}

fn is_ordered(node: &Node<AgentReport>) -> bool {
    let report = node.status();
    report.is_filer_with_gateway() && node.order().stopped_filers.contains(&report.address)
}

fn has_substitute(node: &Node<AgentReport>, monitor: &Monitor<'_>) -> bool {
    let own = node.status().address;
    let is_substitute =
        |it: &Member| it.kind == MemberKind::Filer && LinkProbe::host_of(&it.address) != LinkProbe::host_of(&own);
    monitor.listed.borrow().iter().any(is_substitute)
}
