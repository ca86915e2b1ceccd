//! Where and when an upload is sent again.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_api::clock::Clock;
use tokio::io::AsyncWriteExt as _;
use tokio::time::sleep;

use super::site::{HANG, Site, status, until};

const YEAR_S: i64 = 365 * 24 * 3600;

/// Regression: every second retry went to the gateway that did not answer.
#[tokio::test]
async fn retries_avoid_a_gateway_that_has_stopped_answering() {
    let site = Site::start(&[500, 500, 500, 200], 0, 50_000).await;
    site.store.is_first_frozen.store(true, Ordering::Relaxed);
    until(|| site.s3.gateways.all()[0].is_lost()).await;
    assert_eq!(site.put().await, 200);
    assert!(site.received().iter().all(|it| it.gateway == 1));
    site.store.is_first_frozen.store(false, Ordering::Relaxed);
    until(|| !site.s3.gateways.all()[0].is_lost()).await;
}

#[tokio::test]
async fn an_upload_leaves_a_lost_gateway_before_its_hedging_delay_ends() {
    // The second length is more than the sockets' buffers hold.
    for length in [0, 32 << 20] {
        let site = Site::start(&[200], 0, 10_000).await;
        let gateways = &site.s3.gateways;
        while gateways.hedge_delay(true, Duration::ZERO) < Duration::from_secs(12) {
            let took = gateways.hedge_delay(true, Duration::from_millis(500)) / 2;
            let begun = Clock.now().as_micros() - u64::try_from(took.as_micros()).unwrap();
            gateways.succeeded(true, quorate_model::Moment::ZERO.after(Duration::from_micros(begun)));
        }
        gateways.all()[1].penalise(true);
        site.store.is_first_frozen.store(true, Ordering::Relaxed);
        let mut client = site.begin("PUT", "", length).await;
        client.write_all(&vec![0; length]).await.unwrap();
        assert_eq!(status(client).await, 200);
        assert!(site.received().iter().all(|it| it.condition.is_some()));
    }
}

/// Regression: with clocks over 3 s apart, an upload had no condition, and waited for its first attempt.
#[tokio::test]
async fn with_a_wrong_clock_an_upload_is_hedged_under_a_condition_that_every_later_write_fails() {
    for offset_s in [5, -5, YEAR_S, -YEAR_S] {
        let site = Site::start(&[HANG, 200], offset_s, 10_000).await;
        assert_eq!(site.put().await, 200);
        let slowest_clock = (Clock.unix().0 / 1000).saturating_add_signed(offset_s.min(0));
        let has_passed = |second| second < slowest_clock;
        let received = site.received();
        assert!(
            received.iter().all(|it| it.condition.is_some_and(has_passed)),
            "{offset_s}: {received:?}"
        );
    }
}

#[tokio::test]
async fn with_a_wrong_clock_an_attempt_without_a_condition_runs_alone() {
    // An object that was just written fails the condition: at the first attempt, or at a hedge.
    for script in [[412, HANG, 200], [HANG, 412, 200]] {
        let site = Site::start(&script, 5, 50_000).await;
        let _client = site.begin("PUT", "", 0).await;
        until(|| site.received().len() >= 2).await;
        sleep(Duration::from_millis(1500)).await;
        assert_eq!(site.received().len(), 2, "{script:?}");
    }
    let site = Site::start(&[412, 200], 5, 50_000).await;
    assert_eq!(site.put().await, 200);
}
