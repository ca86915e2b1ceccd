//! `doctor`: prints the findings, each with its impact and remedy.

use std::cmp::Reverse;

use quorate_api::rest::{DoctorView, FindingView, SeverityView};
use quorate_model::FindingCode;
use quorate_output::api::problem;
use quorate_output::status::forecast;
use quorate_output::time;
use quorate_output::{Console, Exit, Tone, fields};

use super::connect::client;
use super::global::{Global, Plain};

pub(super) async fn run(console: Console, global: &Global, _: Plain) -> anyhow::Result<Exit> {
    let view = client(global)?.doctor().await.map_err(problem)?;
    if console.json {
        console.document(&view)?;
    } else {
        print(console, &view);
    }
    let no_quorum = view
        .cluster
        .iter()
        .any(|finding| finding.code == FindingCode::SupervisorsNoQuorum);
    let blocked = view
        .cluster
        .iter()
        .any(|finding| finding.code == FindingCode::WritesBlocked);
    Ok(match view.worst {
        Some(_) if no_quorum => Exit::NoQuorum,
        Some(_) if blocked => Exit::Refused,
        None | Some(SeverityView::Notice) => Exit::Ok,
        Some(SeverityView::Warning | SeverityView::Critical) => Exit::Degraded,
    })
}

fn print(console: Console, view: &DoctorView) {
    // A finding that several nodes share is printed once.
    let mut found: Vec<(String, &FindingView)> = Vec::new();
    for node in &view.nodes {
        for finding in &node.findings {
            match found.iter_mut().find(|(_, known)| *known == finding) {
                Some((nodes, _)) => nodes.push_str(&format!(", {}", node.node)),
                None => found.push((node.node.clone(), finding)),
            }
        }
        match node.report_age_ms {
            None => console.line(format_args!("{} has never reported", node.node)),
            Some(ms) if ms > 2_000 => {
                console.line(format_args!("{} last reported {} ago", node.node, time::span(ms)));
            }
            Some(_) => {}
        }
    }
    let cluster = view.cluster.iter().map(|finding| (String::new(), finding));
    let mut found: Vec<_> = cluster.chain(found).collect();
    found.sort_by_key(|(_, finding)| Reverse(finding.severity));
    if found.is_empty() {
        console.line("every guarantee holds: nothing was found");
    }
    for (nodes, finding) in found {
        print_finding(console, nodes, finding);
    }
    if let Some(forecast) = forecast(&view.forecast) {
        console.line(fields(console, &[("forecast", forecast, Tone::Plain)]));
    }
}

fn print_finding(console: Console, nodes: String, finding: &FindingView) {
    let (severity, tone) = match finding.severity {
        SeverityView::Notice => ("notice", Tone::Strong),
        SeverityView::Warning => ("warning", Tone::Warning),
        SeverityView::Critical => ("critical", Tone::Bad),
    };
    let rows = [
        (severity, finding.code.to_string(), tone),
        ("  nodes", nodes, Tone::Plain),
        ("  problem", finding.problem.clone(), Tone::Plain),
        ("  impact", finding.lost_guarantee.clone(), Tone::Plain),
        ("  remedy", finding.remedy.clone(), Tone::Plain),
    ];
    console.line(fields(console, &rows));
    console.line("");
}
