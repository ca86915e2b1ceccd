//! The command lines of the servers: `quorate storage serve … -- weed …`.

use quorate_seaweedfs::{Tls, VOLUMES_SUBDIRECTORY};

use super::kind::{Kind, grpc};
use super::secrets::{self, IDENTITIES};
use super::{accounts, tls};
use crate::kubernetes::builders::words;
use crate::kubernetes::tier::PROGRAM;
use crate::site::quorate_yaml::layout::pods::pod_host;
use crate::site::quorate_yaml::layout::seaweedfs::{S3, masters};
use crate::site::quorate_yaml::{Seaweedfs, Values};
use crate::weed;

/// Where masters and volume servers mount their disk.
pub(super) const DATA: &str = "/data";
/// The gateway's flags are among the filer's, with this prefix, as in the `settings` of `quorate.yaml`.
const GATEWAY: &str = "-s3.";
/// The order of the flags in a pod's command. Changing it would restart the pods of every installed tier.
const FLAG_ORDER: &str = "-port -mdir -defaultReplication -telemetry -electionTimeout -heartbeatInterval -resumeState -disableHttp \
                          -peers -volumeSizeLimitMB -dir -max -rack -mserver -s3.config -s3.port.iceberg -s3.port -master";

pub(super) fn server(values: &Values, config: &Seaweedfs, kind: Kind) -> Vec<String> {
    let mut weed = weed(values, config, kind);
    weed.retain(|word| kind != Kind::Filer || !word.starts_with(GATEWAY));
    [agent(config, kind), weed].concat()
}

pub(super) fn gateway(values: &Values, config: &Seaweedfs) -> Vec<String> {
    let mut command = agent(config, Kind::Filer);
    command.push(format!("--master={}", masters(values, config).join(",")));
    if !accounts::of(values, config).is_empty() || values.has_accounts {
        // With Helm or Argo CD, the new pod can start before the Job has updated the Secret.
        command.push(format!("--restart-for={}/{IDENTITIES}", secrets::DIR));
    }
    command.extend(words(&["--", "weed", "-logtostderr=true", "s3", "-ip.bind=$(POD_IP)"]));
    let own = pod_host(values, "$(POD_NAME)", &Kind::Filer.set(config));
    command.push(format!("-filer={own}:{}", Kind::Filer.port()));
    let flags = weed(values, config, Kind::Filer).into_iter();
    command.extend(flags.filter_map(|word| Some(format!("-{}", word.strip_prefix(GATEWAY)?))));
    command
}

/// The certificate for HTTPS, if this kind of server encrypts content.
fn https(config: &Seaweedfs, kind: Kind) -> Option<Tls> {
    (config.tls && config.encrypt_content && kind != Kind::Master).then(|| tls::of_servers(config))
}

fn agent(config: &Seaweedfs, kind: Kind) -> Vec<String> {
    let mut command = words(&[PROGRAM, "storage", "serve"]);
    match kind {
        // A master must detect a lost filer immediately, or the other filer keeps requesting locks from it for 80 s.
        Kind::Master => command.extend([
            "--front=$(POD_IP)".to_owned(),
            format!("--ports={},{}", kind.port(), grpc(kind.port())),
        ]),
        Kind::Volume => command.extend(config.fsync_interval_s.map(|it| format!("--fsync-interval={it}"))),
        Kind::Filer => {}
    }
    if config.tls {
        command.extend(tls::of_servers(config).client_flags());
    }
    command.extend(https(config, kind).iter().flat_map(Tls::restart_flags));
    command
}

/// The part from `--` on, with the user's settings.
fn weed(values: &Values, config: &Seaweedfs, kind: Kind) -> Vec<String> {
    // A name, not an address: newer versions also use an address given here as the source of outgoing connections, which would then fail.
    let bind = if kind == Kind::Master { "localhost" } else { "0.0.0.0" };
    let mut command = words(&["--", "weed", "-logtostderr=true", kind.subcommand()]);
    command.push(format!("-ip={}", pod_host(values, "$(POD_NAME)", &kind.set(config))));
    command.push(format!("-ip.bind={bind}"));
    command.extend(flags(values, config, kind));
    if kind == Kind::Filer {
        command.extend(https(config, kind).iter().flat_map(|tls| tls.gateway_flags(GATEWAY)));
    }
    for (name, value) in config.settings.get(kind.subcommand()).into_iter().flatten() {
        let flag = format!("-{name}=");
        command.retain(|word| !word.starts_with(&flag));
        // Kubernetes would expand `$(NAME)`.
        command.push(flag + &value.replace('$', "$$"));
    }
    command
}

fn flags(values: &Values, config: &Seaweedfs, kind: Kind) -> Vec<String> {
    let (port, masters) = (kind.port(), &masters(values, config).join(","));
    // The agent can make new files synchronous only in a directory that it owns, and the disk's root belongs to root.
    let subdirectory = format!("{DATA}/{VOLUMES_SUBDIRECTORY}");
    let mut flags = match kind {
        Kind::Master => weed::Master::flags(&weed::Master {
            port,
            dir: DATA,
            masters,
            volume_mib: config.volume_mib,
            replication: weed::REPLICATION,
            has_http_api: false,
        }),
        Kind::Volume => weed::Volume::flags(&weed::Volume {
            port,
            dir: if config.has_volumes_in_root {
                DATA
            } else {
                &subdirectory
            },
            masters,
            volumes_max: None,
            rack: "$(NODE_NAME)",
            min_free_percent: None,
        }),
        Kind::Filer => {
            let identities = &format!("{}/{IDENTITIES}", secrets::DIR);
            let gateway = weed::Gateway {
                port: S3,
                identities,
                has_policies: !accounts::declared(values, config).is_empty(),
            };
            [weed::Filer { port, masters }.flags(), gateway.flags(GATEWAY)].concat()
        }
    };
    flags.sort_by_key(|flag| {
        let name = flag.split('=').next();
        FLAG_ORDER.split(' ').position(|it| Some(it) == name)
    });
    flags
}
