//! The SeaweedFS servers of a host, and the task that creates the filers' database.

use quorate_api::tls::Role;
use quorate_seaweedfs::{Tls, security_toml_text, store};

use super::component::{Component, NOTE};
use super::host::Host;
use super::secrets::{FILER_PASSWORD, S3};
use crate::secrets::s3;
use crate::site::hosts_yaml::ports::{FILER, GATEWAY, MASTER, SECOND_PORT, VOLUME};
use crate::site::hosts_yaml::resolve::{id, state_dir};
use crate::site::hosts_yaml::settings::{Seaweedfs, Settings};
use crate::weed;

const STOP_TIMEOUT_S: u32 = 30;

/// The servers share one directory and certificate. `weed` reads its TOML files from the working directory.
pub(super) fn servers(host: &Host<'_>, cluster: &Seaweedfs) -> anyhow::Result<Component> {
    let mut own = Component::new("seaweedfs", "seaweedfs", &["weed"]);
    host.certify(&mut own, Role::Seaweedfs, "seaweedfs")?;
    let security = security_toml(host, cluster, &own);
    own.start_file("security.toml", security);
    let [master, volume, filer] = flags(host, cluster);
    let add = |own: &mut Component, kind: &str, ports: &[u16], metrics: u16, before: Option<String>, flags: String| {
        let ports = ports.iter().flat_map(|&port| [port, port + SECOND_PORT]);
        own.listeners.extend(ports.map(|port| host.settings.any(port)));
        let mut arguments = vec![format!(
            "storage serve --node={} --state-dir={}",
            id(kind, host.name),
            data(kind)
        )];
        arguments.extend(
            cluster
                .fsync_interval_s
                .map(|seconds| format!("--fsync-interval={seconds}")),
        );
        arguments.extend(host.agent_flags(own, Role::Seaweedfs, Settings::SEAWEEDFS, metrics));
        arguments.push(format!(
            "-- weed -logtostderr=true {kind} -ip={} -ip.bind=0.0.0.0",
            host.address()
        ));
        arguments.push(flags);
        own.server(&format!("seaweedfs-{kind}"), before, &arguments, STOP_TIMEOUT_S);
    };
    if host.is_in(cluster.masters()) {
        add(&mut own, "master", &[MASTER], 9108, None, master);
    }
    add(&mut own, "volume", &[VOLUME], 9109, None, volume);
    if host.is_in(cluster.filers()) {
        let first = cluster.filers().first().filter(|first| *first != host.name);
        add_filer_files(host, &mut own)?;
        add(
            &mut own,
            "filer",
            &[FILER, GATEWAY],
            9110,
            first.map(|_| "/bin/bash await-first-filer.sh".to_owned()),
            filer,
        );
        if let Some(first) = first {
            let script = await_filer(host.settings.address(first), host.settings.port(FILER));
            own.file("await-first-filer.sh", script);
        }
    }
    Ok(own)
}

/// The flags of the master, the volume server and the filer, which contains the S3 gateway.
fn flags(host: &Host<'_>, cluster: &Seaweedfs) -> [String; 3] {
    let masters = &host.settings.endpoints(cluster.masters(), MASTER).join(",");
    let master = weed::Master {
        port: host.settings.port(MASTER),
        dir: &data("master"),
        masters,
        volume_mib: cluster.volume_mib,
        replication: weed::REPLICATION,
        has_http_api: false,
    };
    let volume = weed::Volume {
        port: host.settings.port(VOLUME),
        dir: &data("volume"),
        masters,
        volumes_max: None,
        rack: host.name,
        min_free_percent: cluster.min_free_percent,
    };
    let filer = weed::Filer {
        port: host.settings.port(FILER),
        masters,
    };
    let gateway = weed::Gateway {
        port: host.settings.port(GATEWAY),
        identities: "s3.json",
        has_policies: host.secrets.values.accounts().any(|(it, _)| it.s3.is_some()),
    };
    let filer = [filer.flags(), vec!["-s3".to_owned()], gateway.flags("-s3.")].concat();
    [master.flags(), volume.flags(), filer].map(|flags| flags.join(" "))
}

fn add_filer_files(host: &Host<'_>, own: &mut Component) -> anyhow::Result<()> {
    let (password, secrets) = (host.secrets.read(FILER_PASSWORD)?, &host.secrets.values);
    let tunnel = host.tunnel()?;
    own.start_file(
        "filer.toml",
        store::settings(store::SCHEMA, &tunnel.ip().to_string(), tunnel.port(), password.trim()),
    );
    own.start_file(
        "s3.json",
        s3::identities(secrets, Settings::SEAWEEDFS, secrets.state(S3)?, Vec::new())?,
    );
    Ok(())
}

fn data(kind: &str) -> String {
    state_dir(&format!("seaweedfs-{kind}"))
}

fn security_toml(host: &Host<'_>, cluster: &Seaweedfs, own: &Component) -> String {
    let supervisors = host.site.supervisors.iter();
    let supervisors = supervisors.map(|it| Role::Supervisor.dns_name(&it.member.id));
    let servers = cluster
        .hosts
        .iter()
        .map(|it| Role::Seaweedfs.dns_name(&id("seaweedfs", it)));
    let files = own.tls();
    let tls = Tls {
        ca: files.ca,
        cert: files.cert,
        key: files.key,
        name: None,
    };
    security_toml_text(&tls, &Vec::from_iter(supervisors.chain(servers)), false)
}

fn await_filer(address: &str, port: u16) -> String {
    let joined = format!("{}/joined", data("filer"));
    format!(
        "{NOTE}# Filers that open an empty store together create different store ids. Only the first start waits.\n\
         [ -e {joined} ] || {{ : </dev/tcp/{address}/{port} && touch {joined}; }}\n"
    )
}

/// Creates the filers' database and account through the local router.
pub(super) fn database(host: &Host<'_>) -> anyhow::Result<Component> {
    let name = "seaweedfs-database";
    let mut own = Component::new(name, "mysql", &["mariadb"]);
    let admin = own.file("admin", host.secrets.read("mariadb/admin")?.trim());
    let sql = own.file(
        "database.sql",
        store::database(store::SCHEMA, host.secrets.read(FILER_PASSWORD)?.trim()),
    );
    let tunnel = host.tunnel()?;
    let (ip, port) = (tunnel.ip(), tunnel.port());
    let script = format!("{NOTE}MYSQL_PWD=$(cat {admin}) mariadb --no-defaults -h {ip} -P {port} -u admin <{sql}\n");
    let script = own.file("create.sh", script);
    own.task(name, &format!("/bin/sh {script}"));
    Ok(own)
}
