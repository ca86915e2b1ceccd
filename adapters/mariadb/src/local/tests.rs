//! The verdict when the binlog or the data directory fails.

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
