//! Nodes that are lost for good while nobody leads: an operator gives up what only they had, and the others go on.
//!
//! It is the one way in which an acknowledged write can be lost, so nothing here happens by itself. Every declared node must be there or given
//! up; whoever is there with most leads. A lost node that comes back after all holds what its successor lacks: that makes it diverged, and its
//! rebuild writes the difference out as SQL.

use quorate_model::NodeId;
use quorate_model::mariadb::{Evidence, GtidSet, Rebuild};

use super::ground::{Ground, Grounds, Kind, member_position};
use super::view::{View, facts, ms, revoked};
use super::way_out::{consent, remedy};

/// What an operator's consent makes possible, if there is any; else what it would take.
pub(crate) fn given_up(view: &View<'_>, grounds: &mut Grounds) {
    if !view.state.accepts_loss() {
        return;
    }
    let (mut floors, mut evidence, mut missing) = (Vec::new(), Vec::new(), Vec::new());
    for node in view.spec.nodes.keys() {
        let consent = consent(view, node);
        match position(view, node) {
            // What it said stays true, and is gone with it.
            Ok(_) if consent.is_some() && view.fresh(node).is_none() => {
                evidence.extend(consent.map(|it| told(node, it)));
            }
            Ok(received) if !view.state.timeline.errant(received).is_empty() => {}
            Ok(received) => {
                evidence.push(Evidence::new(node, format!("has received {received}")));
                floors.push((node.clone(), received.clone()));
            }
            Err(why) => match consent {
                Some(consent) => evidence.push(told(node, consent)),
                None => missing.push(format!("{why}. {}", remedy(&[node]))),
            },
        }
    }
    if missing.is_empty() {
        grounds.holding.push(Ground {
            kind: Kind::GivenUp,
            floors,
            evidence,
        });
    } else {
        grounds.missing = missing;
    }
}

fn told(node: &NodeId, consent: &Rebuild) -> Evidence {
    let fact = format!(
        "declared lost by {}, with the writes that only it had: {}",
        consent.by, consent.why
    );
    Evidence::new(node, fact)
}

/// The final position of a node in the present epoch, or why it is not known.
fn position<'a>(view: &View<'a>, node: &NodeId) -> Result<&'a GtidSet, String> {
    if view.state.ack_set.contains_key(node) {
        return member_position(view, node);
    }
    let report = view
        .report(node)
        .ok_or_else(|| format!("{node}, which has not reported yet"))?;
    if !view.known_directory(report) {
        return Err(format!("{node}, which has lost its data directory"));
    }
    let settled = facts(report).filter(|_| revoked(report, view.epoch()));
    let settled = settled.map(|facts| &facts.received);
    settled.ok_or_else(|| {
        format!(
            "{node} to report its position (last report {} ago)",
            ms(view.silence(node))
        )
    })
}
