//! The router's listings show a client only what a gateway allows it to list.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::s3::Client;
use reqwest::{Method, RequestBuilder, StatusCode};
use rustix::process::Signal;
use rusty_s3::Credentials;
use serde_json::{Value, json};

use super::new_bucket;
use crate::world::{World, signal, until};

const BUCKET: &str = "guarded";
const OPERATIONS: [(&str, &str); 3] = [("marker", ""), ("list-type", "2"), ("versions", "")];

/// Adds an account that may read the bucket's objects, but not list them.
fn add_reader(world: &World) -> Result<Credentials> {
    let file = world.dir().join("conf/s3.json");
    let mut config: Value = serde_json::from_slice(&fs::read(&file)?)?;
    config["identities"]
        .as_array_mut()
        .context("no identities")?
        .push(json!({
            "name": "reader",
            "credentials": [{"accessKey": "reader", "secretKey": "reader-secret"}],
            "actions": [format!("Read:{BUCKET}")],
        }));
    fs::write(file, config.to_string())?;
    for gateway in world.servers()?.gateways {
        signal(&gateway, Signal::HUP)?;
    }
    Ok(Credentials::new("reader", "reader-secret"))
}

async fn reply(request: RequestBuilder) -> Result<(StatusCode, String)> {
    let response = request.send().await?;
    Ok((response.status(), response.text().await?))
}

/// Scenario: Clients list a bucket with a wrong key, without the right to list, and outside the prefix that a policy
/// allows. None learns a key.
pub(super) fn reveals_nothing(world: &World) -> Result<()> {
    let ([_, router], [key, _]) = (world.ways()?, world.keys()?);
    let reader = Client::new(&router, BUCKET, add_reader(world)?)?;
    let impostor = Client::new(&router, BUCKET, Credentials::new(key, "wrong"))?;
    let policy = json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket", "Resource": format!("arn:aws:s3:::{BUCKET}"),
        "Condition": {"StringLike": {"s3:prefix": "public/*"}},
    }]});
    let anonymous = |query: &str| reqwest::Client::new().get(format!("http://{router}/{BUCKET}?{query}"));
    world.run(async {
        let owner = new_bucket(world, BUCKET).await?;
        for key in ["public/shown", "public-classified", "private/classified"] {
            owner.put(key, vec![1]).await?;
        }
        until("the new account", async || Ok(reader.get("public/shown").await? == [1])).await?;
        for (client, operation) in [&impostor, &reader]
            .into_iter()
            .flat_map(|it| OPERATIONS.map(|op| (it, op)))
        {
            let (status, text) = client.query("", operation).await?;
            ensure!(
                status == StatusCode::FORBIDDEN && !text.contains("classified"),
                "{status} {text}"
            );
        }
        let set_policy = owner.call(Method::PUT, "", &[("policy", "")], &[])?;
        set_policy.body(policy.to_string()).send().await?.error_for_status()?;
        until("the policy", async || {
            let (_, text) = reply(anonymous("list-type=2&prefix=public/")).await?;
            ensure!(text.contains("public/shown"), "{text}");
            Ok(true)
        })
        .await?;
        for (name, value) in OPERATIONS {
            for query in ["", "prefix=private/", "prefix=public", "prefix=/public/"] {
                let (status, text) = reply(anonymous(&format!("{name}={value}&{query}"))).await?;
                ensure!(status == StatusCode::FORBIDDEN, "{query}: {status} {text}");
            }
            for query in [
                "prefix=public/",
                "prefix=public/../",
                "prefix=public/../private/",
                "prefix=public/%2E%2E/private/c",
                "prefix=public/&prefix=private/",
                "prefix=private/;&prefix=public/",
                "prefix=public/&start-after=p&key-marker=p",
                "prefix=public/&continuation-token=private/",
            ] {
                let (status, text) = reply(anonymous(&format!("{name}={value}&{query}"))).await?;
                ensure!(
                    !status.is_server_error() && !text.contains("classified"),
                    "{query}: {status} {text}"
                );
            }
        }
        super::delete_bucket(&owner).await
    })
}
