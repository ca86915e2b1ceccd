//! The status of Redis and SeaweedFS clusters as text.

use std::net::IpAddr;

use quorate_api::rest::{RedisStatus, RepairView, SeaweedfsStatus, ServerRole, ServerView, TroubleView};
use quorate_model::redis::SLOTS;

use super::hosts::{NOTE, Row, print_servers};
use super::state;
use crate::time;
use crate::{Page, Tone};

pub(super) fn print_redis(page: &mut Page, cluster: &RedisStatus) {
    page.line("");
    let manual = if cluster.automatic {
        ""
    } else {
        ", automatic repair is off"
    };
    let map = cluster
        .generation
        .map(|generation| format!(" (generation {generation})"));
    let map = map.unwrap_or_default();
    page.line(format_args!(
        "Redis Cluster {}: {} of {SLOTS} slots are served{manual}{map}",
        cluster.name, cluster.served
    ));
    let shards = cluster.shards.iter().map(|shard| {
        vec![
            (shard.master.clone().unwrap_or_else(|| "none".to_owned()), Tone::Strong),
            if shard.serves {
                ("serves".to_owned(), Tone::Good)
            } else {
                ("does not serve".to_owned(), Tone::Bad)
            },
            (shard.slots.clone(), Tone::Plain),
            (shard.replicas.join(", "), Tone::Plain),
        ]
    });
    page.table(&["master", "state", "slots", "replicas"], shards.collect());
    print_members(page, &cluster.members);
    print_findings(page, &cluster.findings, &cluster.repairs);
}

pub(super) fn print_seaweedfs(page: &mut Page, cluster: &SeaweedfsStatus) {
    page.line("");
    let manual = if cluster.automatic {
        ""
    } else {
        ", automatic repair is off"
    };
    let volumes = match cluster.volumes {
        Some([all, complete]) => format!(
            "{} volume servers, {complete} of {all} volumes are complete",
            cluster.servers
        ),
        None => "no master answers".to_owned(),
    };
    page.line(format_args!("SeaweedFS {}: {volumes}{manual}", cluster.name));
    print_members(page, &cluster.members);
    print_findings(page, &cluster.findings, &cluster.repairs);
}

fn print_findings(page: &mut Page, findings: &[TroubleView], repairs: &[RepairView]) {
    for finding in findings {
        page.line(format_args!(
            "{} ({}): {}",
            finding.problem, finding.code, finding.repair
        ));
    }
    // A failed repair is shown only while there are findings.
    let mut repairs = repairs.iter().rev();
    if let Some(last) = repairs.find(|repair| repair.failed.is_none() || !findings.is_empty()) {
        let outcome = last
            .failed
            .as_deref()
            .map_or_else(|| last.steps.join("; "), |why| format!("failed: {why}"));
        page.line(format_args!(
            "{} at {}: {}: {outcome}",
            if last.failed.is_some() { "tried" } else { "repaired" },
            time::moment(last.at_unix_ms),
            last.problem
        ));
    }
}

fn print_members(page: &mut Page, members: &[ServerView]) {
    let rows = members.iter().map(|member| {
        let name = if member.name == member.address {
            member.name.clone()
        } else {
            format!("{} ({})", member.name, member.address)
        };
        let role = match member.role {
            ServerRole::Master => "master",
            ServerRole::Replica => "replica",
            ServerRole::Volume => "volume server",
            ServerRole::Filer => "filer",
            ServerRole::Gateway => "S3 gateway",
        };
        let cells = vec![
            (name, Tone::Strong),
            (role.to_owned(), Tone::Plain),
            state(member.state),
            (member.detail.clone(), Tone::Plain),
        ];
        Row {
            name: &member.name,
            host: host(member),
            cells,
        }
    });
    // Supervisors older than 0.2.0 list none.
    if !members.is_empty() {
        print_servers(page, &["node", "role", "state", NOTE], rows.collect());
    }
}

/// Supervisors substitute the IP address for an unknown host, and the table shows that already.
fn host(member: &ServerView) -> Option<&str> {
    let host = member.host.as_str();
    let is_address = member.address.starts_with(host) && host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    (!host.is_empty() && !is_address).then_some(host)
}
