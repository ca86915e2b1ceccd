//! The status of inference as text.

use quorate_api::rest::{InferencePodState, InferenceStatus};

use crate::{Page, Tone};

pub(super) fn print(page: &mut Page, status: &InferenceStatus) {
    page.line("");
    page.line(format_args!("Inference: {}", status.summary));
    let rows = status.pods.iter().map(|pod| {
        let served = pod
            .models
            .iter()
            .filter_map(|(model, version)| Some(format!("{model} {}", (*version)?)));
        let tone = match pod.state {
            InferencePodState::Serving => Tone::Good,
            InferencePodState::Draining => Tone::Warning,
            InferencePodState::Down => Tone::Bad,
        };
        vec![
            (pod.name.clone(), Tone::Strong),
            (pod.pool.as_deref().unwrap_or("-").to_owned(), Tone::Plain),
            (pod.state.to_string(), tone),
            (Vec::from_iter(served).join(", "), Tone::Plain),
        ]
    });
    if !status.pods.is_empty() {
        page.table(&["triton", "pool", "state", "serving"], rows.collect());
    }
    for finding in &status.findings {
        page.line(format_args!(
            "{} ({}): {}",
            finding.problem, finding.code, finding.remedy
        ));
    }
}
