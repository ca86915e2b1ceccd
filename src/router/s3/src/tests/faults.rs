//! What is reported to the supervisors.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::pending;
use http::Request;
use quorate_router_core::outcomes::LONG_WAIT;
use tokio::io::AsyncWriteExt as _;
use tokio::time::sleep;

use super::site::{HANG, Site, status, until};
use crate::request::RequestInfo;

/// Too large to be kept in memory.
const LARGE: usize = 1 << 20;

#[tokio::test]
async fn a_long_wait_is_reported_while_it_lasts_and_names_only_the_lost_gateway() {
    let site = Site::start(&[HANG], 0, 50_000).await;
    site.store.is_first_frozen.store(true, Ordering::Relaxed);
    let _client = site.begin("PUT", "", 0).await;
    until(|| site.report().has_long_waits).await;
    let report = site.report();
    assert!(!report.has_failures);
    assert_eq!(Vec::from_iter(report.failing), [site.s3.gateways.all()[0].address()]);
}

#[tokio::test]
async fn checks_that_wait_for_the_filers_are_reported() {
    let site = Site::start(&[200], 0, 50_000).await;
    let request_info = RequestInfo::new(Request::put("/b/key").body(()).unwrap().into_parts().0);
    tokio::select! {
        () = site.s3.gateways.faults().watch_checks(&request_info, pending()) => {}
        () = until(|| site.report().has_long_waits) => {}
    }
    assert!(site.report().has_long_waits);
    let site = Site::start(&[200], 0, 100).await;
    assert!(site.s3.within_wait(pending::<()>()).await.is_err());
    assert!(site.report().has_failures);
}

#[tokio::test]
async fn a_request_that_the_store_fails_is_reported() {
    for (script, expected) in [(500, 500), (HANG, 503)] {
        let site = Site::start(&[script], 0, 1000).await;
        assert_eq!(status(site.begin("GET", "", 0).await).await, expected);
        assert!(site.report().has_failures);
    }
}

#[tokio::test]
async fn a_delete_that_keeps_failing_is_reported() {
    let site = Site::start(&[500], 0, 50_000).await;
    let _client = site.begin("DELETE", "", 0).await;
    until(|| site.report().has_long_waits).await;
}

#[tokio::test]
async fn a_request_that_waits_for_a_second_is_reported_as_a_delay() {
    let site = Site::start(&[HANG], 0, 50_000).await;
    let _client = site.begin("GET", "", 0).await;
    until(|| site.report().delay.is_some()).await;
    assert!(site.report().delay.unwrap().began_ms_ago >= 1000);
}

#[tokio::test]
async fn refusals_and_retries_that_succeed_are_not_reported() {
    let site = Site::start(&[403, 409, 500, 200], 0, 50_000).await;
    for expected in [403, 409, 200] {
        assert_eq!(site.put().await, expected);
        assert!(!site.report().has_fault());
    }
    let site = Site::start(&[500], 0, 1000).await;
    let encrypted = site.begin("PUT", "x-amz-server-side-encryption: AES256\r\n", 0).await;
    assert_eq!(status(encrypted).await, 500);
    assert!(!site.report().has_fault());
}

#[tokio::test]
async fn slow_and_broken_bodies_and_long_copies_are_not_reported() {
    let site = Site::start(&[HANG, 200], 0, 50_000).await;
    let _copy = site.begin("PUT", "x-amz-copy-source: /b/other\r\n", 0).await;
    until(|| site.received().len() == 1).await;
    let mut slow = site.begin("PUT", "", LARGE).await;
    let mut broken = site.begin("PUT", "", LARGE).await;
    sleep(LONG_WAIT + Duration::from_millis(500)).await;
    assert!(!site.report().has_fault());
    broken.shutdown().await.unwrap();
    assert_eq!(status(broken).await, 400);
    slow.write_all(&vec![0; LARGE]).await.unwrap();
    assert_eq!(status(slow).await, 200);
    assert!(!site.report().has_fault());
    // Nor does the client's pace delay the hedges of others.
    assert!(site.s3.gateways.hedge_delay(true, Duration::ZERO) < LONG_WAIT / 4);
}
