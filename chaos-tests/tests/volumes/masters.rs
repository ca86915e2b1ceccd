//! The masters: volume ids after a loss of state, volume growth, maintenance scripts and mutual TLS.

use std::fs;

use anyhow::Context as _;
use quorate_chaos::seaweedfs::Server;
use quorate_model::seaweedfs::GrowRequest;

use super::*;

/// Scenario: SeaweedFS's master starts without its state while the servers of the last volume are down: new volumes get
/// other ids.
#[test]
fn a_master_that_has_forgotten_its_ids_skips_them() -> Result<()> {
    let (mut store, volume, [a, b, _, _]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 3600}))?;
    store.master_mut().kill();
    [a, b].into_iter().for_each(|nth| store.servers[nth].kill());
    fs::remove_dir_all(&store.master().dir)?;
    fs::create_dir(&store.master().dir)?;
    store.master_mut().start()?;
    store.await_registration()?;
    until("the ids to be skipped", || {
        Ok(!store.group()?.logged("new volumes get ids above")?.is_empty())
    })?;
    until("the master's highest id", || {
        Ok(store.run(store.client().highest_id())? > volume)
    })?;
    until("the placeholder to go", || Ok(store.topology()?.volumes().is_empty()))?;
    let next = new_volume(&store)?;
    ensure!(next > volume, "{next} was assigned again");
    // A master of 4.53 stops creating volumes again for each server that it knew before the loss.
    [a, b].into_iter().try_for_each(|nth| store.start(nth))?;
    ensure!(new_volume(&store)? > next);
    Ok(())
}

/// Requests a volume until the master creates one.
fn new_volume(store: &Store) -> Result<u32> {
    let mut id = 0;
    until("a new volume", || {
        id = store.volume::<4>("010")?.0;
        Ok(true)
    })?;
    Ok(id)
}

/// Scenario: SeaweedFS's master starts without its state during a pause: the supervisors neither skip ids nor let it create volumes
/// until the pause ends.
#[test]
fn a_master_without_its_state_is_left_alone_during_a_pause() -> Result<()> {
    let (mut store, volume, [a, b, _, _]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 3600}))?;
    operate(&store, "pause --cluster store")?;
    store.master_mut().kill();
    [a, b].into_iter().for_each(|nth| store.servers[nth].kill());
    fs::remove_dir_all(&store.master().dir)?;
    fs::create_dir(&store.master().dir)?;
    store.master_mut().start()?;
    store.await_registration()?;
    let refuses_growth = !version_is("4.18")?;
    stays("the master's state", 3 * WATCHED, || {
        let is_unchanged = store.run(store.client().highest_id())? < volume;
        Ok(is_unchanged && !(refuses_growth && store.volume::<4>("010").is_ok()))
    })?;
    operate(&store, "resume --cluster store")?;
    until("the ids to be skipped", || {
        Ok(store.run(store.client().highest_id())? > volume)
    })?;
    ensure!(new_volume(&store)? > volume);
    Ok(())
}

/// The lab and the manifests rely on `-resumeState`.
///
/// Scenario: All three masters of SeaweedFS restart before any volume server: they still know their volume ids.
#[test]
fn masters_that_resume_their_state_keep_their_ids() -> Result<()> {
    let mut store = up(&Layout {
        masters: 3,
        ..Layout::of(&[1, 2])
    })?;
    let (volume, _) = store.volume::<2>("010")?;
    store
        .servers
        .iter_mut()
        .chain(&mut store.masters)
        .for_each(Server::kill);
    store.masters.iter_mut().try_for_each(Server::start)?;
    // 4.48 has no warm-up after a start, so a master does not report that it is new.
    until("a warning", || {
        let output = store.storage("check")?;
        Ok(output.contains("masters.new") || output.contains("servers.unheard"))
    })?;
    until("the highest id", || {
        Ok(store.run(store.client().highest_id())? == volume)
    })
}

/// Scenario: A bucket has no writable volume. A master under an agent creates one, or as many as `master.toml`
/// specifies.
#[test]
fn a_bucket_grows_by_one_volume_unless_configured() -> Result<()> {
    let mut store = up(&Layout::of(&[1, 2, 3]))?;
    store.master_mut().kill();
    fs::write(
        store.master().dir.join("master.toml"),
        "[master.volume_growth]\ncopy_3 = 2\n",
    )?;
    let program = binary()?.display().to_string();
    store.master_mut().wrapper = [&program, "storage", "serve", "--"].map(str::to_owned).into();
    store.master_mut().start()?;
    store.await_registration()?;
    // The master creates volumes for one request after the other, so an assignment shows that the one before is complete.
    for (bucket, replication) in [("two", "010"), ("three", "020"), ("last", "010")] {
        let path = format!("/dir/assign?collection={bucket}&replication={replication}");
        until("an assignment", || Ok(store.get_json(&path)?["fid"].is_string()))?;
    }
    let topology = store.topology()?;
    let counts = ["two", "three"].map(|bucket| {
        let volumes = topology.volumes().into_iter().filter_map(|id| topology.volume(id));
        volumes.filter(|volume| volume.collection == bucket).count()
    });
    ensure!(counts == [1, 2], "the buckets have {counts:?} volumes");
    Ok(())
}

/// Scenario: SeaweedFS's masters have maintenance scripts that repair and balance too: they are reported.
#[test]
fn competing_scripts_are_found() -> Result<()> {
    let mut store = up(&Layout::of(&[1]))?;
    let scripts =
        "lock\n ec.encode -fullPercent=95\n volume.deleteEmpty -quietFor=24h\n volume.fix.replication -apply\n unlock";
    fs::write(
        store.master().dir.join("master.toml"),
        format!("[master.maintenance]\nscripts = \"\"\"{scripts}\"\"\"\n"),
    )?;
    ensure!(!store.storage("check")?.contains("masters.scripts"));
    store.master_mut().kill();
    store.master_mut().start()?;
    await_output(&store, "check", ": ec.encode, volume.fix.replication (masters.scripts)")
}

/// Scenario: SeaweedFS's servers have mutual TLS: supervisors repair, and a client with a router's certificate or
/// without one is refused.
#[test]
fn only_supervisors_and_servers_may_call_with_tls() -> Result<()> {
    let mut store = up(&Layout {
        tls: true,
        filer: true,
        ..Layout::of(&[1, 2, 3])
    })?;
    let (volume, [a, b, c]) = store.volume("010")?;
    store.put(volume, &FIRST, SMALL, &[a, b])?;
    let topology = store.topology()?;
    for unauthorized in [None, store.certificate("r1")].map(|tls| store.client_with(tls)) {
        ensure!(
            store.run(unauthorized.poll_topology()).is_err(),
            "a master has answered"
        );
        ensure!(
            store.run(unauthorized.disks(&topology)).is_empty(),
            "a volume server has answered"
        );
    }
    ensure!(store.storage("policy")?.contains("no bucket has a policy"));
    store.supervise(&json!({"grace_s": 0}))?;
    store.kill(a)?;
    store.settles(volume, &[b, c])?;
    ensure!(store.has(volume, &FIRST, &[c])?);
    Ok(())
}

/// The supervisors plan a volume from a survey, and the bucket is deleted before they request it.
#[test]
fn a_deleted_collection_gets_no_new_volume() -> Result<()> {
    let (store, volume, [a, _, c, _]) = with_a_volume()?;
    let survey = store.topology()?;
    let growth = GrowRequest {
        collection: "b".to_owned(),
        placement: survey.volume(volume).context("no volume")?.placement,
        critical_server: store.servers[a].address.clone(),
        server_addr: store.servers[c].address.clone(),
    };
    let client = store.client();
    until("the master has warmed up", || Ok(!store.run(client.is_warming_up())))?;
    ensure!(store.run(client.grow(&growth, &survey))?);
    ensure!(store.topology()?.volumes().len() == survey.volumes().len() + 1);

    let delete = format!("{}/col/delete?collection=b", store.master().address);
    ensure!(store.request(reqwest::Method::GET, &delete, Vec::new())?.0.is_success());
    ensure!(!store.run(client.grow(&growth, &survey))?);
    until("the masters list no volume", || {
        Ok(store.topology()?.volumes().is_empty())
    })
}
