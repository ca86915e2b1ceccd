//! Callers without a certificate and without keys, at the HTTP ports of a store with mutual TLS (docs/decisions/mutual-tls.md).

use anyhow::{Result, ensure};
use reqwest::Method;

use crate::absence::filers_away;
use crate::cases::Alone;
use crate::world::{World, until};

pub(crate) const ALONE: &[Alone] = &[
    (
        "callers_without_a_certificate_can_neither_read_nor_delete_over_http",
        without_certificate,
    ),
    ("content_is_encrypted_and_outlasts_a_new_certificate", content),
];

/// Regression: any pod could read every object from a filer, and delete a bucket's volumes through a master.
///
/// Scenario: SeaweedFS has mutual TLS. Filers and masters serve no caller without a certificate; the router can still
/// query the filers.
fn without_certificate() -> Result<()> {
    let world = World::up_with(&["--seaweedfs-tls"])?;
    let servers = world.servers()?;
    let http = anonymous_client()?;
    let mut requests = Vec::new();
    for scheme in ["http", "https"] {
        for filer in &servers.filers {
            let url = format!("{scheme}://{}/buckets/plain/first", filer.address);
            requests.extend([(Method::GET, url.clone()), (Method::DELETE, url)]);
        }
    }
    for master in &servers.masters {
        let url = |path| format!("http://{}/{path}", master.address);
        requests.extend(["dir/assign", "col/delete?collection=plain"].map(|path| (Method::GET, url(path))));
    }
    world.run(async {
        for (method, url) in requests {
            let answer = http.request(method.clone(), &url).send().await;
            ensure!(
                !answer.is_ok_and(|it| it.status().is_success()),
                "{method} {url} was carried out"
            );
        }
        ensure!(world.plain()?.get("first").await? == vec![1; 10_000]);
        Ok(())
    })?;
    filers_away(&world)
}

fn anonymous_client() -> Result<reqwest::Client> {
    Ok(reqwest::Client::builder()
        .no_proxy()
        .tls_danger_accept_invalid_certs(true)
        .build()?)
}

/// Scenario: SeaweedFS encrypts content. Gateways and volume servers serve no caller without a certificate; uploads,
/// multipart uploads and copies work, also after certificate renewal.
fn content() -> Result<()> {
    let world = World::up_with(&["--seaweedfs-tls", "--encrypt-content"])?;
    let (before, client, http) = (world.servers()?, world.plain()?, anonymous_client()?);
    let works = async |key: &str| {
        let (content, id) = (vec![7; 9_000_000], client.begin_parts("parts").await?);
        let tag = client.put_part("parts", &id, 1, content.clone()).await?;
        client.end_parts("parts", &id, &[tag]).await?;
        client.copy("parts", key).send().await?.error_for_status()?;
        client.send(Method::DELETE, "parts").await?.error_for_status()?;
        ensure!(client.get(key).await? == content);
        Ok(())
    };
    world.run(async {
        for server in before.gateways.iter().chain(&before.volumes) {
            for url in ["http", "https"].map(|scheme| format!("{scheme}://{}/status", server.address)) {
                let answer = http.get(&url).send().await;
                ensure!(!answer.is_ok_and(|it| it.status().is_success()), "{url} has answered");
            }
        }
        works("before").await?;
        let encrypted = client
            .copy("before", "encrypted")
            .header("x-amz-server-side-encryption", "AES256");
        let refusal = encrypted.send().await?.text().await?;
        ensure!(refusal.contains("cannot read ranges"), "{refusal}");
        let (server, other) = (&before.volumes[0], &before.volumes[1]);
        for end in ["key", "crt"] {
            let file = |id: &str| world.dir().join(format!("pki/{id}.{end}"));
            std::fs::copy(file(&other.id), file(&server.id))?;
        }
        until("a restart by its agent", async || {
            let now = &world.servers()?.volumes[0];
            Ok(now.pid.is_some() && now.pid != server.pid && now.agent_pid == server.agent_pid)
        })
        .await?;
        works("after").await
    })
}
