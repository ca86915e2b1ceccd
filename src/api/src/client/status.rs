//! Reads the status from the supervisor with the most current view.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use reqwest::Method;

use super::{Client, ClientError};
use crate::rest::{EngineView, ErrorBody, ErrorCode, Overview, PhaseView, StatusView};

const EXTRA_STATUS_TIMEOUT: Duration = Duration::from_secs(2);

impl Client {
    /// The status of every cluster, from the leader if there is one.
    ///
    /// # Errors
    /// If no supervisor answers, or there is no such cluster.
    pub async fn status(&self) -> Result<StatusView, ClientError> {
        let mut view = self.status_of_all().await?;
        if let Some(name) = &self.cluster {
            select(&mut view, name);
            if view.summarize().clusters.is_empty() {
                return Err(ClientError::Refused(ErrorBody {
                    code: ErrorCode::Unknown,
                    message: format!("there is no cluster `{name}`"),
                    hint: "see `quorate cluster list`".to_owned(),
                    retry_after_ms: None,
                    leader_api: None,
                }));
            }
        }
        Ok(view)
    }

    async fn status_of_all(&self) -> Result<StatusView, ClientError> {
        let first: StatusView = self.read("/v1/status").await?;
        let is_authoritative = |view: &StatusView| view.from_leader && view.has_quorum();
        if is_authoritative(&first) {
            return Ok(first);
        }
        if !first.has_quorum() {
            // This supervisor may be partitioned from others that have a leader.
            let requests: Vec<_> = self.base_urls.iter().map(|base| self.status_from(base)).collect();
            let others = join_all(requests).await.into_iter().flatten();
            let rank = |view: &StatusView| (is_authoritative(view), freshness(view), view.from_leader);
            return Ok(others.fold(
                first,
                |best, other| if rank(&other) > rank(&best) { other } else { best },
            ));
        }
        // Prefer the leader's view, which is more complete, and fall back to the follower's.
        let leader = first.supervisors().iter();
        let leader = leader
            .filter(|supervisor| supervisor.role == crate::rest::MemberRole::Leader)
            .map(|it| &it.api)
            .next();
        match leader {
            Some(api) => Ok(self.status_from(api).await.unwrap_or(first)),
            None => Ok(first),
        }
    }

    /// Requests the status from one more supervisor. The timeout is short because a reply is already available.
    async fn status_from(&self, base: &str) -> Option<StatusView> {
        let requests = self.call_once(base, &Method::GET, "/v1/status", None::<&()>);
        tokio::time::timeout(EXTRA_STATUS_TIMEOUT, requests).await.ok()?.ok()
    }

    /// The status as each responding supervisor reports it, the leader's first. For Redis and SeaweedFS, each
    /// supervisor remembers only the repairs that it performed itself.
    ///
    /// # Errors
    /// As [`Client::status`].
    pub async fn status_of_each(&self) -> Result<Vec<StatusView>, ClientError> {
        let first = self.status().await?;
        let supervisors = first.supervisors().iter();
        let apis: BTreeSet<&String> = supervisors.map(|supervisor| &supervisor.api).collect();
        let requests = apis.into_iter().map(|api| self.status_from(api));
        let mut others: Vec<StatusView> = join_all(requests).await.into_iter().flatten().collect();
        if let Some(name) = &self.cluster {
            others.iter_mut().for_each(|view| select(view, name));
        }
        Ok([first].into_iter().chain(others).collect())
    }
}

/// Keeps the selected cluster. The bare name of a MariaDB cluster also keeps Redis and SeaweedFS.
fn select(view: &mut StatusView, selector: &str) {
    let keeps_others = view.clusters.iter().any(|it| it.name == selector);
    let keeps = |engine: EngineView, name: &str| {
        engine.selects(name, selector) || (keeps_others && engine != EngineView::Mariadb)
    };
    view.site = None;
    view.clusters.retain(|it| keeps(EngineView::Mariadb, &it.name));
    view.redis.retain(|it| keeps(EngineView::Redis, &it.name));
    view.seaweedfs.retain(|it| keeps(EngineView::Seaweedfs, &it.name));
    view.backup
        .take_if(|_| !keeps(EngineView::Backup, quorate_model::backup::NAME));
    view.overview = view.overview.take().map(|mut all| {
        all.clusters.retain(|it| keeps(it.engine, &it.name));
        Overview::new(all.quorum, all.supervisors, all.clusters)
    });
}

/// Ranks the replies of non-leaders: higher epochs first, then more clusters with a known phase.
fn freshness(view: &StatusView) -> (u64, usize) {
    let epochs = view.clusters.iter().map(|cluster| cluster.epoch);
    let known = view.clusters.iter().filter(|it| it.phase != PhaseView::Unknown);
    (epochs.fold(0, u64::saturating_add), known.count())
}
