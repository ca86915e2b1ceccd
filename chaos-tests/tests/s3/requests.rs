//! What applications send.

use anyhow::{Result, ensure};
use reqwest::{Method, StatusCode};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("requests_get_the_answers_of_a_gateway", alike),
    ("signed_headers_of_the_connection_reach_the_gateway", signed),
];

/// Scenario: An application reads, writes, deletes and sets conditions through the router and past it.
fn alike(world: &World) -> Result<()> {
    let (router, gateway) = (world.plain()?, world.direct()?);
    world.run(async {
        for client in [&router, &gateway] {
            for size in [0, 1, 5_000, 300_000, 20_000_000] {
                let content: Vec<u8> = (0..size).map(|nth: usize| (nth % 253) as u8).collect();
                client.put("alike", content.clone()).await?;
                for reader in [&router, &gateway] {
                    ensure!(
                        reader.get("alike").await? == content,
                        "{size} bytes came back otherwise"
                    );
                }
            }
            let only_new = client.upload("alike", vec![1]).header("if-none-match", "*");
            ensure!(only_new.send().await?.status() == StatusCode::PRECONDITION_FAILED);
            ensure!(client.send(Method::DELETE, "alike").await?.status() == StatusCode::NO_CONTENT);
            for method in [Method::GET, Method::HEAD] {
                ensure!(client.send(method, "alike").await?.status() == StatusCode::NOT_FOUND);
            }
        }
        Ok(())
    })
}

/// If the router removed a signed header, the gateway would answer 403.
///
/// Scenario: rclone signs `Expect` when it repeats a part: the upload succeeds through the router as it does past it.
fn signed(world: &World) -> Result<()> {
    let headers = [
        ("expect", "100-continue"),
        ("connection", "keep-alive"),
        ("te", "trailers"),
    ];
    world.run(async {
        for client in [world.direct()?, world.plain()?] {
            for (header, size) in headers.into_iter().flat_map(|it| [(it, 1000), (it, 3_000_000)]) {
                let status = client
                    .upload_signing("signed", vec![3; size], header)
                    .send()
                    .await?
                    .status();
                ensure!(status.is_success(), "{header:?}, {size} bytes: {status}");
                ensure!(client.get("signed").await? == vec![3; size]);
            }
        }
        Ok(())
    })
}
