//! Measures the data directory now and then: how much a rebuild from this node would copy.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::Site;
use crate::mariadb::machine::Event;
use crate::mariadb::rebuild::reclaimable;

/// First measurement after a start, when crash recovery is over as a rule.
const FIRST_AFTER: Duration = Duration::from_secs(5);
/// Between two measurements.
const EVERY: Duration = Duration::from_secs(300);
/// Directories below the data directory: one for each database, none below them.
const DEPTH_MAX: u8 = 4;

/// Tells the size after each measurement.
pub(super) async fn work(site: Arc<Site>) {
    sleep(FIRST_AFTER).await;
    loop {
        let (datadir, home) = (site.launch.layout.datadir(), site.launch.layout.home().to_owned());
        let measure = move || Event::Sizes {
            data: bytes_below(&datadir, DEPTH_MAX),
            reclaimable: reclaimable(&home),
        };
        if let Ok(sizes) = site.tasks.spawn_blocking(measure).await
            && site.events.send(sizes).await.is_err()
        {
            return;
        }
        sleep(EVERY).await;
    }
}

/// The sum of all files. Those that vanish meanwhile, or cannot be read, do not count.
fn bytes_below(directory: &Path, depth: u8) -> u64 {
    let Ok(entries) = fs::read_dir(directory) else {
        return 0;
    };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => depth
            .checked_sub(1)
            .map_or(0, |depth| bytes_below(&entry.path(), depth)),
        Ok(found) => found.len(),
        Err(_) => 0,
    });
    sizes.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_databases_count_and_what_is_missing_does_not() {
        let datadir = tempfile::tempdir().unwrap();
        fs::create_dir(datadir.path().join("app")).unwrap();
        fs::write(datadir.path().join("ibdata1"), [0; 1000]).unwrap();
        fs::write(datadir.path().join("app/t.ibd"), [0; 500]).unwrap();
        assert_eq!(bytes_below(datadir.path(), DEPTH_MAX), 1500);
        assert_eq!(bytes_below(&datadir.path().join("gone"), DEPTH_MAX), 0);
    }
}
