//! Finds ACL users that exist on only some servers. Redis does not replicate users, and a restart drops those that are
//! not in the server's files.

use std::collections::BTreeSet;

use super::cluster_view::ClusterView;
use super::diagnosis::{Diagnosis, Remedy, Response};
use super::problem::{NodeProblem, Problem};

/// Leaves the repair to an operator, because the correct list is unknown: a user may have been deleted while a server
/// was down.
pub(super) fn examine(cluster: &ClusterView<'_>) -> Option<Diagnosis> {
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
    let problem = Problem::Node(NodeProblem::MissingUsers {
        users: all.into_iter().filter(is_missed).cloned().collect(),
        addresses: lacking
            .iter()
            .map(|(id, _)| cluster.addresses[*id].to_owned())
            .collect(),
    });
    Some(Diagnosis::new(problem, Response::Operator(Remedy::AlignUsers)))
}
