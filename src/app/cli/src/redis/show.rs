//! Prints a health report as tables or JSON, and derives the exit code from it.

use quorate_model::Severity;
use quorate_model::redis::{HealthReport, RedisFinding, Repair, SLOTS, Step};
use quorate_output::{Console, Exit, Tone, table};

pub(super) fn exit(found: &HealthReport) -> Exit {
    let worst = found.findings.iter().map(|finding| finding.severity).max();
    match worst {
        None | Some(Severity::Notice) if found.served_slots < SLOTS.into() => Exit::Degraded,
        None | Some(Severity::Notice) => Exit::Ok,
        Some(Severity::Warning | Severity::Critical) => Exit::Degraded,
    }
}

/// The exit code after a completed operation. Only critical findings count, because warnings may predate the operation
/// or result from it.
pub(super) fn exit_after_operation(found: &HealthReport) -> Exit {
    let critical = |finding: &RedisFinding| finding.severity == Severity::Critical;
    if found.findings.iter().any(critical) {
        Exit::Degraded
    } else {
        Exit::Ok
    }
}

pub(super) fn show(console: Console, found: &HealthReport) -> anyhow::Result<()> {
    if console.json {
        return console.document(found);
    }
    let shards = found.shards.iter().map(|shard| {
        let replicas: Vec<&str> = shard.replicas.iter().map(|(_, address)| address.as_str()).collect();
        let address = shard.address.clone().unwrap_or_else(|| shard.master.to_string());
        vec![
            (address, Tone::Strong),
            match (shard.serves, shard.reachable) {
                (true, _) => ("serves".to_owned(), Tone::Good),
                (false, true) => ("refuses clients".to_owned(), Tone::Bad),
                (false, false) => ("does not answer".to_owned(), Tone::Bad),
            },
            (shard.slots.to_string(), Tone::Plain),
            (
                replicas.join(", "),
                if replicas.is_empty() {
                    Tone::Warning
                } else {
                    Tone::Plain
                },
            ),
        ]
    });
    console.line(table(
        console,
        &["master", "state", "slots", "replicas"],
        shards.collect(),
    ));
    if found.findings.is_empty() && found.served_slots < SLOTS.into() {
        console.line(format_args!(
            "all nodes agree, but only {} of {SLOTS} slots are served: check again in a few seconds",
            found.served_slots
        ));
        return Ok(());
    }
    if found.findings.is_empty() {
        console.line(format_args!(
            "nothing was found: all nodes agree, and {} slots are served",
            found.served_slots
        ));
        return Ok(());
    }
    let findings = found.findings.iter().map(row).collect();
    console.line(table(console, &["severity", "problem", "repair"], findings));
    if found.steps().next().is_some() {
        let policy = if found.steps().any(Step::loses_data) {
            " --policy cache"
        } else {
            ""
        };
        console.line(format_args!(
            "`quorate redis fix{policy}` executes these steps and checks again"
        ));
    }
    Ok(())
}

fn row(finding: &RedisFinding) -> Vec<(String, Tone)> {
    let severity = match finding.severity {
        Severity::Notice => ("notice", Tone::Plain),
        Severity::Warning => ("warning", Tone::Warning),
        Severity::Critical => ("critical", Tone::Bad),
    };
    let repair = match &finding.repair {
        Repair::Steps(steps) => shortened(steps),
        Repair::Wait { why } => format!("wait for {why}"),
        Repair::Operator { remedy } => remedy.clone(),
    };
    vec![
        (severity.0.to_owned(), severity.1),
        (format!("{} ({})", finding.problem, finding.code), Tone::Plain),
        (repair, Tone::Plain),
    ]
}

/// The maximum number of steps shown per repair.
const STEPS_SHOWN: usize = 4;

fn shortened(steps: &[Step]) -> String {
    let shown = steps.iter().take(STEPS_SHOWN).map(ToString::to_string);
    let mut lines: Vec<String> = shown.collect();
    if let Some(more @ 1..) = steps.len().checked_sub(STEPS_SHOWN) {
        lines.push(format!("and {more} more such steps"));
    }
    lines.join("; ")
}
