//! Runs checks of copies: all servers in parallel, and one copy at a time on each.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{Damage, Topology, VolumeId};
use quorate_model::{Finding, FindingCode, Severity};
use quorate_planner::seaweedfs::{Check, CheckDepth};
use quorate_seaweedfs::{Client, Error};

/// A search that has found a lost volume ends after this time, so that the loss is reported. The next one covers the rest.
const REPORT_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn run_checks(
    client: &Client,
    checks: &[Check],
    rate: u64,
    topology: &Topology,
    on_start: impl Fn(&Check),
) -> Vec<(Check, Result<Option<Damage>, String>)> {
    let check_server = async |server: &String| {
        let (mut results, mut server_error) = (Vec::new(), None::<String>);
        for check in checks.iter().filter(|check| check.at == *server) {
            if let Some(why) = &server_error {
                results.push((check.clone(), Err(why.clone())));
                continue;
            }
            on_start(check);
            let result = match check.depth {
                CheckDepth::Tail => client.check_for_torn_copy(topology, check.volume, server).await,
                CheckDepth::Objects => client.check_objects(topology, check.volume, server, rate).await,
            };
            if let Err(error @ (Error::Timeout { .. } | Error::Unreachable { .. })) = &result {
                server_error = Some(chain(error));
            }
            results.push((check.clone(), result.map_err(|error| chain(&error))));
        }
        results
    };
    join_all(topology.servers.keys().map(check_server))
        .await
        .into_iter()
        .flatten()
        .collect()
}

/// Whether an entry refers to each of these vanished volumes. None if the masters or filers fail, which have findings of their own.
pub(super) async fn find_references(
    client: &Client,
    volumes: BTreeMap<VolumeId, String>,
) -> Option<BTreeMap<VolumeId, bool>> {
    let (started, topology) = (Clock.now(), Topology::default());
    let mut search = client.search_references(&topology, volumes.clone()).await.ok()??;
    while !search.is_complete() && (search.referenced().is_empty() || Clock.now().since(started) < REPORT_WITHIN) {
        search.advance().await.ok()?;
    }
    let answers = volumes.into_keys().map(|id| (id, search.referenced().contains(&id)));
    Some(answers.filter(|(_, found)| *found || search.is_complete()).collect())
}

/// Searches for objects with missing chunks, and names each in a progress message.
pub(super) async fn search_broken(
    client: &Client,
    topology: &Topology,
    rate: u64,
    progress: impl Fn(String),
) -> Option<Finding> {
    let report = |path: &str| progress(format!("missing chunks: {path}"));
    match Box::pin(client.find_broken(topology, rate, report)).await {
        Ok(broken) => broken?.finding(),
        Err(error) => {
            let problem = format!("the search for objects with missing chunks failed: {}", chain(&error));
            Some(Finding::new(
                FindingCode::ObjectsUnchecked,
                Severity::Warning,
                problem,
                "repeat the command".to_owned(),
            ))
        }
    }
}
