//! The text of findings about policies, and of changes to `filer.conf`.

use quorate_model::Finding;
use quorate_model::seaweedfs::{PolicyEdit, RuleChanges, collection_label};

use super::joined;
use crate::seaweedfs::problems::{PolicyProblem, Shortfall};

/// The most buckets or prefixes that a finding names.
const NAMED_MAX: usize = 8;

impl From<PolicyProblem<'_>> for Finding {
    fn from(found: PolicyProblem<'_>) -> Self {
        let (code, severity) = found.classify();
        Self::new(code, severity, problem(&found), remedy(&found).to_owned())
    }
}

fn problem(found: &PolicyProblem<'_>) -> String {
    match found {
        PolicyProblem::Unwritable(collections) => format!(
            "nothing can be written to {}: too few volume servers have free slots for the minimum number of copies",
            listed(collections.iter().map(|it| collection_label(it)))
        ),
        PolicyProblem::NewDataBelowTarget(shortfalls) => {
            let named = |it: &Shortfall<'_>| {
                format!(
                    "{} {} instead of {}",
                    collection_label(it.collection),
                    it.copies,
                    it.target
                )
            };
            format!(
                "new data gets fewer copies than wanted: {}",
                listed(shortfalls.iter().map(named))
            )
        }
        PolicyProblem::Overridden(prefixes) => format!(
            "filer.conf overrides the policy under {}: uploads there can fail while a volume server is down",
            listed(prefixes.iter().map(|it| it.escape_debug()))
        ),
        PolicyProblem::NoDefault { configured } => format!(
            "the default policy is off: uploads to buckets without their own policy fail while replication \
             {configured} cannot be met"
        ),
        PolicyProblem::BypassedByCopies {
            buckets,
            copies,
            minimum,
        } => format!(
            "UploadPartCopy and SSE-C CopyObject bypass the policy of {}: their data gets {copies} copies, minimum \
             {minimum}",
            listed(buckets.iter())
        ),
    }
}

const fn remedy(found: &PolicyProblem<'_>) -> &'static str {
    match found {
        PolicyProblem::Unwritable(_) => {
            "start the missing volume servers or raise their `-max`. To accept single copies, run \
             `quorate storage policy --default --minimum 1`, or relax the bucket's own policy"
        }
        PolicyProblem::NewDataBelowTarget(_) => {
            "start the missing volume servers or add capacity; the data is then topped up"
        }
        PolicyProblem::Overridden(_) => {
            "run `fs.configure -locationPrefix PREFIX -delete -apply` in `weed shell`, and set the copies with \
             `quorate storage policy`"
        }
        PolicyProblem::NoDefault { .. } => "run `quorate storage policy --default`",
        PolicyProblem::BypassedByCopies { .. } => {
            "upload such objects instead of copying them, or match the policy with \
             `quorate storage policy --default --copies N --minimum N`"
        }
    }
}

/// Joins the first few names, and counts the rest.
fn listed(names: impl ExactSizeIterator<Item = impl ToString>) -> String {
    match names.len().saturating_sub(NAMED_MAX) {
        0 => joined(names),
        rest => format!("{} and {rest} more", joined(names.take(NAMED_MAX))),
    }
}

/// Describes the changes for operators.
#[must_use]
pub fn describe_rules(changes: &RuleChanges) -> Vec<String> {
    let set = changes.set.iter().map(|(key, rule)| {
        let name = if key == PolicyEdit::DEFAULT_KEY {
            "buckets without their own policy".to_owned()
        } else {
            collection_label(key)
        };
        match rule {
            Some(rule) => format!("new data of {name} gets {} copies ({rule})", rule.copies()),
            None => format!("new data of {name} gets the default replication"),
        }
    });
    let inherit = changes.inherit.iter().map(|prefix| {
        format!(
            "the lifecycle rule for {} follows its bucket's replication",
            prefix.escape_debug()
        )
    });
    set.chain(inherit).collect()
}
