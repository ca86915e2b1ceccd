//! `lab status`: prints the lab's processes and the supervisors' status.

use quorate_api::client::Client;
use quorate_api::rest::{PhaseView, StatusView};
use quorate_output::api::problem;
use quorate_output::status::print as print_status;
use quorate_output::{Console, Exit, Tone, table};

use super::dir::LabDir;
use super::inventory::{Inventory, RouterEntry};

/// Shows the lab in `dir`.
pub async fn show(console: Console, dir: &LabDir) -> anyhow::Result<Exit> {
    let inventory = Inventory::require(dir)?;
    if console.json {
        console.document(&inventory)?;
    } else {
        print(console, dir).await?;
    }
    Ok(if inventory.is_live(dir) {
        Exit::Ok
    } else {
        Exit::Degraded
    })
}

/// The processes, then the supervisors' view.
pub(crate) async fn print(console: Console, dir: &LabDir) -> anyhow::Result<()> {
    let inventory = Inventory::require(dir)?;
    if !inventory.is_live(dir) {
        console.line("the lab's runner is dead: nothing is restarted; `quorate lab down` cleans up");
    }
    console.line(table(console, &["process", "pid", "addresses"], rows(&inventory)));
    print_hosts(console, &inventory);
    match status(&inventory).await {
        Ok(view) => print_status(console, &view),
        Err(error) => console.line(format_args!("no status: {error}")),
    }
    print_addresses(console, dir, &inventory);
    Ok(())
}

fn print_hosts(console: Console, inventory: &Inventory) {
    let rows = Vec::from_iter(inventory.hosts().into_iter().map(|(host, processes)| {
        let ids = Vec::from_iter(processes.iter().map(|it| it.id));
        vec![(host.to_owned(), Tone::Strong), (ids.join(" "), Tone::Plain)]
    }));
    if !rows.is_empty() {
        console.line(table(console, &["host", "processes"], rows));
    }
}

/// Prints how to connect to each of the lab's services.
pub(crate) fn print_addresses(console: Console, dir: &LabDir, inventory: &Inventory) {
    if let Some(router) = inventory.routers.first()
        && let Some((host, port)) = router.rw.rsplit_once(':')
    {
        let app = &inventory.accounts.app;
        console.line(format_args!(
            "write:   mariadb -h {host} -P {port} -u {} -p\"$(cat {})\"",
            app.user,
            dir.secret(&app.user).display()
        ));
        console.line(format_args!("read:    the same with {} (replicas)", router.ro));
    }
    let redis = inventory.routers.first().and_then(|router| router.redis.as_ref());
    if let Some((host, port)) = redis.and_then(|address| address.rsplit_once(':')) {
        console.line(format_args!("redis:   redis-cli -h {host} -p {port}"));
    }
    if let Some(address) = inventory.routers.first().and_then(|router| router.s3.as_ref()) {
        let app = &inventory.accounts.app;
        console.line(format_args!(
            "s3:      http://{address}, access key {}, secret key in {}",
            app.user,
            dir.secret(&app.user).display()
        ));
    }
    if let Some(api) = inventory.apis().first() {
        let token = inventory.token_file.display();
        console.line(format_args!("page:    {api}/ in a browser, with the token in {token}"));
    }
    if let Some(registry) = inventory.registry() {
        console.line(format_args!(
            "models:  {}/ in a browser, with the same token",
            registry.url
        ));
    }
    if let Some(router) = inventory.routers.first()
        && let (Some(http), Some(grpc)) = (&router.inference_http, &router.inference_grpc)
    {
        console.line(format_args!(
            "infer:   http://{http}/v2/models/NAME/infer, or gRPC at {grpc}"
        ));
    }
    console.line(format_args!("status:  quorate --lab {} status", dir.path().display()));
    let nodes = inventory.mariadb.iter().map(|it| &it.id);
    if let Some(id) = nodes.chain(inventory.servers().map(|it| &it.id)).next() {
        console.line(format_args!(
            "play:    quorate --lab {} lab kill {id}",
            dir.path().display()
        ));
    }
}

/// Describes what the supervisors are waiting for; `None` while they do not respond.
pub(crate) async fn waiting(inventory: &Inventory) -> Option<String> {
    let view = status(inventory).await.ok()?;
    let cluster = view.clusters.first()?;
    if let Some(held) = cluster.deferred_actions.first() {
        return Some(format!("{}: waiting for {}", held.what, held.waiting_for));
    }
    if let Some(late) = cluster.supervisors.iter().find(|it| !it.role.votes()) {
        return Some(format!("waiting for supervisor {} to join", late.id));
    }
    Some(match (cluster.phase, &cluster.primary) {
        (PhaseView::Open, Some(primary)) => {
            format!("{primary} is primary of epoch {}; opening the router", cluster.epoch)
        }
        (PhaseView::Elected, Some(primary)) => format!("{primary} is elected for epoch {}", cluster.epoch),
        _ => format!("forming epoch {}", cluster.epoch),
    })
}

/// Fetches the status from the supervisors.
pub(crate) async fn status(inventory: &Inventory) -> anyhow::Result<StatusView> {
    let client = client(inventory)?;
    client.status().await.map_err(problem)
}

pub(super) fn client(inventory: &Inventory) -> anyhow::Result<Client> {
    let token = std::fs::read_to_string(&inventory.token_file)?;
    let ca = std::fs::read(&inventory.ca)?;
    Client::new(inventory.apis(), token.trim(), &ca).map_err(problem)
}

fn rows(inventory: &Inventory) -> Vec<Vec<(String, Tone)>> {
    let row = |id: &str, pid: Option<u32>, addresses: String| {
        vec![
            (id.to_owned(), Tone::Strong),
            pid.map_or_else(
                || ("not running".to_owned(), Tone::Bad),
                |pid| (pid.to_string(), Tone::Plain),
            ),
            (addresses, Tone::Plain),
        ]
    };
    let supervisors = inventory
        .supervisors
        .iter()
        .map(|it| row(&it.id, it.pid, it.api.clone()));
    let nodes = inventory.mariadb.iter().flat_map(|it| {
        [
            row(&it.id, it.pid, it.socket.display().to_string()),
            row(&format!("{} agent", it.id), it.agent_pid, it.door.clone()),
        ]
    });
    let routers = inventory
        .routers
        .iter()
        .map(|it| row(&it.id, it.pid, router_addresses(it)));
    let servers = inventory.servers().map(|it| match &it.cluster {
        Some(cluster) => row(&it.id, it.pid, format!("{} ({cluster})", it.address)),
        None => row(&it.id, it.pid, it.address.clone()),
    });
    let worker = inventory
        .backup
        .iter()
        .map(|it| row(&it.id, it.pid, format!("backups in {}", it.repository)));
    let platform = inventory.platform.iter().map(|it| match &it.grpc {
        Some(grpc) => row(&it.id, it.pid, format!("{}  grpc {grpc}", it.url)),
        None => row(&it.id, it.pid, it.url.clone()),
    });
    supervisors
        .chain(nodes)
        .chain(routers)
        .chain(servers)
        .chain(worker)
        .chain(platform)
        .collect()
}

fn router_addresses(router: &RouterEntry) -> String {
    let mut all = Vec::new();
    if !router.rw.is_empty() {
        all.push(format!("rw {}  ro {}  tunnel {}", router.rw, router.ro, router.tunnel));
    }
    // The runner of an earlier release writes no `listeners`.
    if router.listeners.is_empty() {
        let first = [("redis", &router.redis), ("cache", &router.cache), ("s3", &router.s3)];
        all.extend(
            first
                .iter()
                .filter_map(|(name, address)| Some(format!("{name} {}", address.as_ref()?))),
        );
    }
    for listener in &router.listeners {
        let (kind, address) = (listener.kind.name(), &listener.address);
        all.push(
            match router.listeners.iter().filter(|it| it.kind == listener.kind).count() {
                1 => format!("{kind} {address}"),
                _ => format!("{kind} {address} ({})", listener.cluster),
            },
        );
    }
    all.extend(
        router
            .inference_http
            .as_ref()
            .map(|address| format!("inference {address}")),
    );
    all.join("  ")
}
