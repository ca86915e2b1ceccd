//! Volumes of the bucket `b` and their objects, over HTTP.

use anyhow::{Context as _, Result, ensure};
use rand::{Rng as _, SeedableRng as _};
use reqwest::{Method, StatusCode};
use serde_json::Value;

use super::Store;
use crate::wait::until;

/// What the object with this number holds. It cannot be compressed.
#[must_use]
pub fn content(object: u64, size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    rand::rngs::StdRng::seed_from_u64(object).fill_bytes(&mut bytes);
    bytes
}

impl Store {
    /// One request to `host:port/path`.
    pub fn request(&self, method: Method, url: &str, body: Vec<u8>) -> Result<(StatusCode, Vec<u8>)> {
        self.run(async {
            let request = self.http.request(method, format!("http://{url}"));
            let answer = request
                .timeout(std::time::Duration::from_secs(60))
                .body(body)
                .send()
                .await?;
            Ok((answer.status(), answer.bytes().await?.to_vec()))
        })
    }

    /// The JSON that a master returns for a GET of this path.
    pub fn get_json(&self, path: &str) -> Result<Value> {
        let master = self.masters.iter().find(|it| it.runs()).context("no master runs")?;
        let (status, body) = self.request(Method::GET, &format!("{}{path}", master.address), Vec::new())?;
        ensure!(
            status.is_success(),
            "{path}: {status} {}",
            String::from_utf8_lossy(&body)
        );
        Ok(serde_json::from_slice(&body)?)
    }

    /// A new volume, and the volume servers by their numbers: first those that have it, then the others.
    pub fn volume<const N: usize>(&self, replication: &str) -> Result<(u32, [usize; N])> {
        let before = self.topology()?.volumes();
        self.get_json(&format!("/vol/grow?count=1&collection=b&replication={replication}"))?;
        let now = self.topology()?;
        let is_it = |id: &u32| !before.contains(id) && now.volume(*id).is_some_and(|it| it.collection == "b");
        let volume = now.volumes().into_iter().find(is_it).context("no new volume")?;
        let holders = self.holders(volume)?;
        let mut all: [usize; N] = std::array::from_fn(|nth| nth);
        all.sort_by_key(|nth| !holders.contains(nth));
        Ok((volume, all))
    }

    /// The numbers of the servers that have a volume in use, in order.
    pub fn holders(&self, volume: u32) -> Result<Vec<usize>> {
        let holders = self.topology()?.holders(volume);
        Ok((0..self.servers.len())
            .filter(|nth| holders.contains(&self.servers[*nth].address))
            .collect())
    }

    /// Whether the masters assign writes to it.
    pub fn is_writable(&self, volume: u32) -> Result<bool> {
        let status = self.get_json("/dir/status")?;
        let layouts = status["Topology"]["Layouts"].as_array().into_iter().flatten();
        Ok(layouts
            .filter_map(|it| it["writables"].as_array())
            .flatten()
            .any(|id| *id == volume))
    }

    /// Waits until exactly these servers have it, and it takes writes. Supervisors keep writes from a volume that they have copied for ten
    /// minutes, so then it is enough that it could take them.
    pub fn settles(&self, volume: u32, at: &[usize]) -> Result<()> {
        let mut wanted = at.to_vec();
        wanted.sort_unstable();
        until(&format!("volume {volume} at {wanted:?}"), || {
            let holders = self.holders(volume)?;
            ensure!(
                holders == wanted,
                "it is at {holders:?}; {:?}",
                self.status().map(|it| it.findings)
            );
            let has_files = |nth: &usize| self.servers[*nth].file(volume, "dat").exists();
            ensure!(holders.iter().all(has_files), "a copy has no files");
            let is_copied = self.steps().is_ok_and(|steps| {
                steps
                    .iter()
                    .any(|step| step.contains("copy volume") || step.contains("replace the"))
            });
            Ok(self.is_writable(volume)? || is_copied && self.topology()?.takes_writes(volume))
        })
    }

    /// Marks a copy read-only until it is loaded again, as a repair does before it quarantines one. `weed shell` only
    /// sets marks that last.
    pub fn mark(&self, volume: u32, at: usize) -> Result<()> {
        // One gRPC message of two bytes: field 1, a small number.
        let message = vec![0, 0, 0, 0, 2, 8, i8::try_from(volume)?.cast_unsigned()];
        let url = format!(
            "http://{}/volume_server_pb.VolumeServer/VolumeMarkReadonly",
            self.servers[at].grpc()
        );
        let client = reqwest::Client::builder().no_proxy().http2_prior_knowledge().build()?;
        let request = client
            .post(url)
            .header("content-type", "application/grpc")
            .body(message);
        self.run(async { request.send().await?.bytes().await })?;
        until("the mark", || {
            Ok(self.topology()?.copies(volume).any(|(_, _, copy)| copy.read_only))
        })
    }

    fn url(&self, volume: u32, object: u64, at: usize) -> String {
        format!(
            "{}/{volume},{object:02x}00000001?type=replicate",
            self.servers[at].address
        )
    }

    /// Writes objects of so many bytes to these copies, and to no others.
    pub fn put(&self, volume: u32, objects: &[u64], size: usize, at: &[usize]) -> Result<()> {
        for object in objects {
            let content = content(*object, size);
            for nth in at {
                let (status, reply) = self.request(Method::PUT, &self.url(volume, *object, *nth), content.clone())?;
                ensure!(status.is_success(), "{status} {}", String::from_utf8_lossy(&reply));
            }
        }
        Ok(())
    }

    /// Deletes an object from these copies.
    pub fn delete(&self, volume: u32, object: u64, at: &[usize]) -> Result<()> {
        for nth in at {
            let (status, _) = self.request(Method::DELETE, &self.url(volume, object, *nth), Vec::new())?;
            ensure!(status.is_success(), "{status}");
        }
        Ok(())
    }

    /// Whether each of these copies has each of these objects, with what was written.
    pub fn has(&self, volume: u32, objects: &[u64], at: &[usize]) -> Result<bool> {
        for (object, nth) in objects
            .iter()
            .flat_map(|object| at.iter().map(move |nth| (*object, *nth)))
        {
            let (status, found) = self.request(Method::GET, &self.url(volume, object, nth), Vec::new())?;
            if !status.is_success() || found.is_empty() || found != content(object, found.len()) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
