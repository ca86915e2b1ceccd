//! The task that fills the [`History`](super::history::History) with each cluster's availability and lag.

use std::collections::BTreeMap;

use quorate_api::clock::Clock;
use quorate_api::rest::{EngineView, ServerRole};

use super::api::Api;
use super::history::{Reading, SAMPLE_INTERVAL};

/// Samples until the future is dropped.
pub(super) async fn run(api: &Api) {
    loop {
        let mariadb = api.inspect_all(|controllers, now| {
            let named = controllers.machines().map(|machine| {
                let name = machine.settings().spec.name.clone();
                (
                    (EngineView::Mariadb, name),
                    Reading::of_mariadb(machine, now, Clock.unix()),
                )
            });
            named.collect::<BTreeMap<_, _>>()
        });
        let mut readings = mariadb.await.unwrap_or_default();
        for (name, handle) in &api.engines.redis {
            if let Some(status) = &handle.snapshot().status {
                let reading = Reading::of_members(&status.members, ServerRole::Master, status.vitals);
                readings.insert((EngineView::Redis, name.clone()), reading);
            }
        }
        for (name, handle) in &api.engines.seaweedfs {
            if let Some(status) = &handle.snapshot().status {
                let reading = Reading::of_members(&status.members, ServerRole::Volume, status.vitals);
                readings.insert((EngineView::Seaweedfs, name.clone()), reading);
            }
        }
        api.history.record(readings).await;
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}
