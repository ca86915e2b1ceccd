//! The divergence check when the binlog or the data directory fails.

use super::*;

fn layout() -> (tempfile::TempDir, Layout) {
    let home = tempfile::tempdir().unwrap();
    let layout = Layout::below(home.path());
    (home, layout)
}

#[tokio::test]
async fn a_transaction_that_is_not_in_the_binlog_does_not_count_as_checked() {
    let (_home, layout) = layout();
    fs::create_dir(layout.datadir()).unwrap();
    let log = LocalLog::of(&layout);
    let end: GtidSet = "1000000000-12-7".parse().unwrap();
    for _ in 0..2 {
        let checked = log.check(12, &end).await;
        assert!(matches!(checked, Err(LogError::Read { .. })), "{checked:?}");
    }
    log.mark_diverged("skipped transactions").await.unwrap();
    assert_eq!(log.check(12, &end).await.unwrap().unwrap(), "skipped transactions");
}

#[tokio::test]
async fn a_mark_that_could_not_be_written_is_written_by_a_later_check() {
    let (_home, layout) = layout();
    let (log, nothing) = (LocalLog::of(&layout), GtidSet::new());
    // Writes fail while the data directory is missing.
    assert!(log.mark_diverged("skipped transactions").await.unwrap());
    assert!(log.check(12, &nothing).await.unwrap().is_some());
    fs::create_dir(layout.datadir()).unwrap();
    log.check(12, &nothing).await.unwrap();
    let after_restart = LocalLog::of(&layout).divergence().await.unwrap();
    assert_eq!(after_restart.as_deref(), Some("skipped transactions"));
}

#[tokio::test]
async fn a_durable_mark_is_either_on_disk_or_refused() {
    let (_home, layout) = layout();
    let log = LocalLog::of(&layout);
    let refused = log.mark_diverged_durably("was truncated").await;
    assert!(matches!(refused, Err(LogError::Write { .. })), "{refused:?}");
    assert_eq!(log.divergence().await.unwrap(), None);
    fs::create_dir(layout.datadir()).unwrap();
    assert!(log.mark_diverged_durably("was truncated").await.unwrap());
    assert!(!log.mark_diverged_durably("another cause").await.unwrap());
    let after_restart = LocalLog::of(&layout).divergence().await.unwrap();
    assert_eq!(after_restart.as_deref(), Some("was truncated"));
}
