//! Everything at a glance, from whoever sees most.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use reqwest::Method;

use super::{Client, ClientError};
use crate::rest::{ErrorBody, ErrorCode, PhaseView, StatusView};

const SECOND_OPINION: Duration = Duration::from_secs(2);

impl Client {
    /// Every cluster at a glance, from the leader if there is one.
    ///
    /// # Errors
    /// If no supervisor answers, or there is no such cluster.
    pub async fn status(&self) -> Result<StatusView, ClientError> {
        let mut view = self.status_of_all().await?;
        if let Some(name) = &self.cluster {
            view.clusters.retain(|cluster| cluster.name == *name);
            if view.clusters.is_empty() {
                return Err(ClientError::Refused(ErrorBody {
                    code: ErrorCode::Unknown,
                    message: format!("there is no cluster `{name}`"),
                    hint: "`quorate status` lists what there is".to_owned(),
                    retry_after_ms: None,
                    leader_api: None,
                }));
            }
        }
        Ok(view)
    }

    async fn status_of_all(&self) -> Result<StatusView, ClientError> {
        let first: StatusView = self.read("/v1/status").await?;
        let decides = |view: &StatusView| view.from_leader && view.clusters.iter().all(|cluster| cluster.quorum);
        if decides(&first) {
            return Ok(first);
        }
        if first.clusters.iter().any(|cluster| !cluster.quorum) {
            // Perhaps only this one is cut off, and the others have a leader.
            let asked: Vec<_> = self.bases.iter().map(|base| self.second_opinion(base)).collect();
            let others = join_all(asked).await.into_iter().flatten();
            let rank = |view: &StatusView| (decides(view), knowledge(view), view.from_leader);
            return Ok(others.fold(
                first,
                |best, other| if rank(&other) > rank(&best) { other } else { best },
            ));
        }
        // The leader sees more; without one, a follower's view is what there is.
        let leader = first.clusters.iter().flat_map(|cluster| &cluster.supervisors);
        let leader = leader
            .filter(|supervisor| supervisor.role == crate::rest::MemberRole::Leader)
            .map(|it| &it.api)
            .next();
        match leader {
            Some(api) => Ok(self.second_opinion(api).await.unwrap_or(first)),
            None => Ok(first),
        }
    }

    /// There is an answer already, so a supervisor that hangs is not waited for long.
    async fn second_opinion(&self, base: &str) -> Option<StatusView> {
        let asked = self.once(base, &Method::GET, "/v1/status", None::<&()>);
        tokio::time::timeout(SECOND_OPINION, asked).await.ok()?.ok()
    }

    /// The same as each supervisor that answers shows it, the leader's first: of Redis and SeaweedFS each remembers only what it mended
    /// itself.
    ///
    /// # Errors
    /// As [`Client::status`].
    pub async fn status_of_each(&self) -> Result<Vec<StatusView>, ClientError> {
        let first = self.status().await?;
        let supervisors = first.clusters.iter().flat_map(|cluster| &cluster.supervisors);
        let apis: BTreeSet<&String> = supervisors.map(|supervisor| &supervisor.api).collect();
        let asked = apis.into_iter().map(|api| self.second_opinion(api));
        let others = join_all(asked).await;
        Ok([first].into_iter().chain(others.into_iter().flatten()).collect())
    }
}

/// Orders the answers of supervisors that do not decide: the later log first, then the one that knows whether writes go on.
fn knowledge(view: &StatusView) -> (u64, usize) {
    let epochs = view.clusters.iter().map(|cluster| cluster.epoch);
    let known = view.clusters.iter().filter(|it| it.phase != PhaseView::Unknown);
    (epochs.fold(0, u64::saturating_add), known.count())
}
