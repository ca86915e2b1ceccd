//! Volume servers under agents, each on a disk that can fail, with a filer and an S3 gateway.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::seaweedfs::{Server, content};
use quorate_testkit::{FaultyDisk, enter_mount_namespace};
use reqwest::Method;

use super::*;

pub(super) struct Site {
    gateway: Server,
    pub(super) disks: Vec<FaultyDisk>,
    pub(super) store: Store,
}

impl Site {
    /// Each new bucket gets one volume with two copies. With `settings`, the agents are linked to supervisors.
    pub(super) fn up(racks: &[u8], settings: Option<&serde_json::Value>) -> Result<Self> {
        enter_mount_namespace()?;
        let mut store = up(&Layout {
            filer: true,
            ..Layout::of(racks)
        })?;
        let gateway = start_gateway(&store)?;
        settings.map(|it| store.supervise(it)).transpose()?;
        let mut disks = Vec::new();
        for (nth, server) in store.servers.iter_mut().enumerate() {
            server.kill();
            let mut disk = FaultyDisk::create(&server.dir.with_file_name(format!("disk{nth}")))?;
            disk.hold(&server.dir)?;
            disks.push(disk);
            server.wrapper = vec![binary()?.display().to_string(), "storage".into(), "serve".into()];
            if settings.is_some() {
                let folder = server.dir.parent().context("no folder")?;
                let agent = LinkedAgent::new(folder, Role::Seaweedfs, "store", &format!("v{nth}"))?;
                server.wrapper.extend(agent.arguments);
            }
            server.wrapper.push("--".to_owned());
        }
        store.await_registration()?;
        store.servers.iter_mut().try_for_each(Server::start)?;
        store.await_registration()?;
        Ok(Self { gateway, disks, store })
    }

    pub(super) fn s3(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>> {
        let url = format!("{}/{path}", self.gateway.address);
        let (status, reply) = self.store.request(method, &url, body)?;
        ensure!(
            status.is_success(),
            "{path}: {status} {}",
            String::from_utf8_lossy(&reply)
        );
        Ok(reply)
    }

    /// Creates the bucket `name` with these objects. Returns its volume, and the servers: first those that have it.
    pub(super) fn bucket<const N: usize>(&self, name: &str, objects: &[u64], size: usize) -> Result<(u32, [usize; N])> {
        until("a bucket", || self.s3(Method::PUT, name, Vec::new()).map(|_| true))?;
        let grow = format!("/vol/grow?count=1&collection={name}");
        until("a volume", || self.store.get_json(&grow).map(|_| true))?;
        let topology = self.store.topology()?;
        let is_own = |id: &u32| topology.volume(*id).is_some_and(|it| it.collection == name);
        let volume = topology.volumes().into_iter().rfind(is_own).context("no volume")?;
        self.upload(name, objects, size)?;
        let (holders, mut all) = (self.store.holders(volume)?, std::array::from_fn(|nth| nth));
        all.sort_by_key(|nth| !holders.contains(nth));
        Ok((volume, all))
    }

    pub(super) fn upload(&self, bucket: &str, objects: &[u64], size: usize) -> Result<()> {
        objects.iter().try_for_each(|object| {
            let put = || self.s3(Method::PUT, &format!("{bucket}/{object}"), content(*object, size));
            until("an upload", || put().map(|_| true))
        })
    }

    /// Waits until the gateway returns these objects.
    pub(super) fn serves(&self, bucket: &str, objects: &[u64], size: usize) -> Result<()> {
        objects.iter().try_for_each(|object| {
            let get = || self.s3(Method::GET, &format!("{bucket}/{object}"), Vec::new());
            until("a download", || Ok(get()? == content(*object, size)))
        })
    }

    /// The file id of an object's only chunk.
    pub(super) fn chunk(&self, bucket: &str, object: u64) -> Result<String> {
        let filer = &self.store.filer.as_ref().context("no filer")?.address;
        let url = format!("{filer}/buckets/{bucket}/{object}?metadata=true");
        let entry: serde_json::Value = serde_json::from_slice(&self.store.request(Method::GET, &url, Vec::new())?.1)?;
        Ok(entry["chunks"][0]["file_id"].as_str().context("no chunk")?.to_owned())
    }

    /// Whether a server returns a chunk from its own copy.
    pub(super) fn reads(&self, server: usize, chunk: &str) -> Result<bool> {
        let url = format!("{}/{chunk}", self.store.servers[server].address);
        Ok(self.store.request(Method::GET, &url, Vec::new())?.0.is_success())
    }

    /// Fails the reads of these servers' disks, and reads a chunk until they have dropped its volume.
    pub(super) fn fail_until_dropped(&self, servers: &[usize], volume: u32, chunk: &str) -> Result<()> {
        servers.iter().try_for_each(|nth| self.disks[*nth].fail_reads())?;
        until("the end of the copies", || {
            for nth in servers {
                ensure!(!self.reads(*nth, chunk)?, "the disk still works");
            }
            Ok(self.store.holders(volume)?.iter().all(|it| !servers.contains(it)))
        })
    }

    /// Deletes a bucket's volumes, and not its entries.
    pub(super) fn delete_volumes(&self, bucket: &str) -> Result<()> {
        let url = format!("{}/col/delete?collection={bucket}", self.store.master().address);
        ensure!(self.store.request(Method::GET, &url, Vec::new())?.0.is_success());
        Ok(())
    }

    /// Waits until exactly these servers have a volume, and it takes writes.
    pub(super) fn settles(&self, volume: u32, servers: &[usize]) -> Result<()> {
        let wanted = BTreeSet::from_iter(servers.iter().copied());
        until("the volume's copies", || {
            let holders = self.store.holders(volume)?;
            ensure!(holders.iter().eq(&wanted), "they are at {holders:?}");
            Ok(self.store.topology()?.takes_writes(volume))
        })
    }

    /// The files of a volume on a server, under any name.
    pub(super) fn files(&self, server: usize, volume: u32) -> Result<Vec<PathBuf>> {
        let mut files = files_below(&self.store.servers[server].dir)?;
        files.retain(|it| {
            it.file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .contains(&format!("_{volume}."))
        });
        Ok(files)
    }

    /// The codes of the findings about volumes.
    pub(super) fn volume_findings(&self) -> Result<Vec<String>> {
        let codes = self
            .store
            .status()?
            .findings
            .into_iter()
            .map(|it| it.code.as_str().to_owned());
        Ok(codes.filter(|it| it.starts_with("volumes.")).collect())
    }
}

/// The disks cannot be unmounted while the servers use them.
impl Drop for Site {
    fn drop(&mut self) {
        self.disks.iter().for_each(FaultyDisk::heal);
        self.store.servers.iter_mut().for_each(Server::kill);
    }
}

/// Starts a gateway that admits every client.
pub(super) fn start_gateway(store: &Store) -> Result<Server> {
    let filer = store.filer.as_ref().context("no filer")?;
    let mut gateway = Server::new("s3", filer.dir.with_file_name("gateway"))?;
    gateway
        .arguments
        .iter_mut()
        .for_each(|flag| *flag = flag.replace("-ip=", "-ip.bind="));
    gateway
        .arguments
        .extend([format!("-filer={}", filer.grpc_name()), "-port.iceberg=0".to_owned()]);
    let identities = json!({"identities": [{"name": "anonymous", "actions": ["Admin", "Read", "Write", "List"]}]});
    fs::write(gateway.dir.join("s3.json"), identities.to_string())?;
    gateway.arguments.push("-config=s3.json".to_owned());
    gateway.start()?;
    Ok(gateway)
}

fn files_below(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        files.extend(if path.is_dir() { files_below(&path)? } else { vec![path] });
    }
    Ok(files)
}
