//! Callers without a certificate and without keys, at the HTTP ports of a store with mutual TLS (decision 0055).

use anyhow::{Result, ensure};
use reqwest::Method;

use crate::Case;
use crate::absence::filers_away;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[("strangers_can_neither_read_nor_delete_over_http", strangers)];

/// Any pod could read every object at a filer, and delete a bucket's volumes at a master.
///
/// Scenario: SeaweedFS has mutual TLS. A caller without a certificate gets nothing at filers and masters; the router still asks the filers.
fn strangers(_without_tls: &World) -> Result<()> {
    let world = World::up_with(&["--seaweedfs-tls"])?;
    let servers = world.servers()?;
    let http = reqwest::Client::builder()
        .no_proxy()
        .tls_danger_accept_invalid_certs(true);
    let http = http.build()?;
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
