//! Periodically measures the data directory, which is the amount that a rebuild from this node would copy, and the
//! quarantined directories that may be deleted to make room.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::files::disk_space;
use quorate_mariadb::backup::{data_bytes, tree_bytes};
use quorate_model::Moment;
use tokio::time::sleep;

use super::ServerContext;
use crate::mariadb::machine::Event;
use crate::mariadb::rebuild::reclaimable;

/// Interval between measurements while nothing changes.
const MEASURE_INTERVAL: Duration = Duration::from_secs(300);
/// Interval between checks for a change.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// A change in free space of more than the data size divided by this triggers a measurement.
const CHANGE_DIVISOR: u64 = 20;

/// A measurement, with the cheap indicators that show when it is out of date.
struct Measured {
    at: Moment,
    data: u64,
    free: u64,
    reclaimable: Vec<PathBuf>,
}

/// Reports the sizes after each measurement.
pub(super) async fn work(context: Arc<ServerContext>) {
    let mut last = None;
    loop {
        let (datadir, home) = (context.launch.layout.datadir(), context.launch.layout.home().to_owned());
        let poll = move || (measure(&datadir, &home, &mut last, Clock.now()), last);
        let sizes;
        (sizes, last) = context.tasks.spawn_blocking(poll).await.unwrap_or_default();
        if let Some(sizes) = sizes
            && context.events.send(sizes).await.is_err()
        {
            return;
        }
        sleep(POLL_EVERY).await;
    }
}

/// Measures the sizes, or returns `None` if the last measurement is still current.
fn measure(datadir: &Path, home: &Path, last: &mut Option<Measured>, now: Moment) -> Option<Event> {
    let (free, reclaimable) = (disk_space(home).map_or(0, |space| space.free), reclaimable(home));
    if last
        .as_ref()
        .is_some_and(|last| last.is_current(now, free, &reclaimable))
    {
        return None;
    }
    let data = data_bytes(datadir).unwrap_or_default();
    let sizes = Event::Sizes {
        data,
        reclaimable: reclaimable.iter().flat_map(|directory| tree_bytes(directory)).sum(),
    };
    *last = Some(Measured {
        at: now,
        data,
        free,
        reclaimable,
    });
    Some(sizes)
}

impl Measured {
    fn is_current(&self, now: Moment, free: u64, reclaimable: &[PathBuf]) -> bool {
        let free_space_unchanged = self.free.abs_diff(free) <= self.data / CHANGE_DIVISOR;
        now.since(self.at) < MEASURE_INTERVAL && free_space_unchanged && self.reclaimable == reclaimable
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// With a stale measurement, a rebuild could be refused for space that earlier rebuilds use in quarantine.
    #[test]
    fn a_measurement_expires_when_the_quarantine_or_the_free_space_changes() {
        let at = Moment::default();
        let last = Measured {
            at,
            data: 1000,
            free: 5000,
            reclaimable: vec!["one".into()],
        };
        assert!(last.is_current(at, 4950, &last.reclaimable));
        assert!(!last.is_current(at, 4949, &last.reclaimable));
        assert!(!last.is_current(at, 5000, &["one".into(), "two".into()]));
        assert!(!last.is_current(at.after(MEASURE_INTERVAL), 5000, &last.reclaimable));
    }

    #[test]
    fn files_of_databases_count_and_binlogs_do_not() {
        let datadir = tempfile::tempdir().unwrap();
        fs::create_dir(datadir.path().join("app")).unwrap();
        fs::write(datadir.path().join("ibdata1"), [0; 1000]).unwrap();
        fs::write(datadir.path().join("app/t.ibd"), [0; 500]).unwrap();
        fs::write(datadir.path().join("binlog.000001"), [0; 9000]).unwrap();
        let sizes = |path: &Path| measure(path, path, &mut None, Moment::default());
        assert!(matches!(sizes(datadir.path()), Some(Event::Sizes { data: 1500, .. })));
        assert!(matches!(
            sizes(&datadir.path().join("gone")),
            Some(Event::Sizes { data: 0, .. })
        ));
    }
}
