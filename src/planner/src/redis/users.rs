//! Finds ACL users that exist on only some servers. Redis does not replicate users, and a restart drops those that are
//! not in the server's files.

use std::collections::BTreeSet;

use quorate_model::redis::{RedisFinding, Repair};
use quorate_model::{FindingCode, Severity};

use super::cluster_view::ClusterView;
use super::finding::{abridged, new_finding};

/// Leaves the repair to an operator, because the correct list is unknown: a user may have been deleted while a server
/// was down.
pub(super) fn examine(cluster: &ClusterView<'_>) -> Option<RedisFinding> {
    let lists = || {
        cluster
            .views
            .iter()
            .filter_map(|(id, view)| Some((id, view.users.as_ref()?)))
    };
    let all: BTreeSet<&String> = lists().flat_map(|(_, users)| users).collect();
    let lacking: Vec<_> = lists().filter(|(_, users)| users.len() < all.len()).collect();
    if lacking.is_empty() {
        return None;
    }
    let is_missed = |user: &&String| lacking.iter().any(|(_, users)| !users.contains(*user));
    let missed: Vec<&str> = all.into_iter().filter(is_missed).map(String::as_str).collect();
    let addresses: Vec<&str> = lacking.iter().map(|(id, _)| cluster.addresses[*id]).collect();
    let problem = format!(
        "not every server has these ACL users: {}. Some are missing at {}, where their clients get WRONGPASS, now or after a failover",
        abridged(&missed),
        abridged(&addresses)
    );
    let remedy = "repeat their `ACL SETUSER` or `ACL DELUSER` through a router, which reaches every server. Agents copy such changes \
                  within seconds, but not users from configuration files: make those equal on all servers"
        .to_owned();
    Some(new_finding(
        FindingCode::NodeUsers,
        Severity::Warning,
        problem,
        Repair::Operator { remedy },
    ))
}
