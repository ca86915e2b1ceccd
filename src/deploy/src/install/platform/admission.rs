//! Finds the objects that the API server, its webhooks or a quota would refuse.

use serde_json::Value;

use crate::install::kubectl::Kubectl;
use crate::install::preflight::{Check, Finding};
use crate::kubernetes::inspect::reference;

/// One cause often refuses many objects.
const FINDINGS_MAX: usize = 5;
/// A call must end within kubectl's time limit, even with slow webhooks.
const OBJECTS_PER_CALL: usize = 64;

/// kubectl does not always name the refused object, so a refused list is halved until one is left.
pub(super) async fn check(kubectl: &Kubectl, objects: &[Value]) -> anyhow::Result<Vec<Finding>> {
    let (mut lists, mut findings) = (Vec::from_iter(objects.chunks(OBJECTS_PER_CALL).rev()), Vec::new());
    while let Some(list) = lists.pop().filter(|_| findings.len() < FINDINGS_MAX) {
        let Some(refusal) = kubectl.dry_run(list).await? else {
            continue;
        };
        if let [object] = list {
            let problem = format!(
                "the cluster refuses {}: {}",
                reference(object),
                refusal.message.replace('\n', " ")
            );
            findings.push(
                Check::Admission.blocker(
                    problem,
                    refusal
                        .hint
                        .unwrap_or("change quorate.yaml, or the rule that refuses it"),
                ),
            );
        } else {
            let (first, second) = list.split_at(list.len() / 2);
            lists.extend([second, first]);
        }
    }
    Ok(findings)
}
