//! Whether a master whose replicas are gone may go on taking writes.
//!
//! A master cannot tell a replica that died from one that took its place: both end their stream. The other nodes can.

use quorate_model::redis::{Failing, NodeId, Sight, Sights};

use super::picture::Picture;

/// Whether at least half of the nodes answer, and none of them has replaced `own` or is about to. `sights` are those of the whole cluster.
#[must_use]
pub fn may_write_alone(own: &NodeId, sights: &Sights) -> bool {
    let picture = Picture::new(sights);
    let Some(line) = picture.views.get(own).and_then(|view| view.own()) else {
        return false;
    };
    let mut others = picture.views.values().filter_map(|view| view.own());
    let is_replaced = others.any(|other| {
        let claims = || line.slots.iter().any(|slot| other.slots.contains(slot));
        other.config_epoch > line.config_epoch && claims()
    });
    let is_given_up = picture.most_say(own, |said| {
        said.failing != Failing::No || (said.slots.is_empty() && !line.slots.is_empty())
    });
    picture.views.len() * 2 >= picture.known().count()
        && !is_replaced
        && !is_given_up
        && !may_be_replaced(&picture, own)
}

/// A replica that takes over ends its stream, syncs a file, and only then tells anybody. One that is frozen keeps its stream.
fn may_be_replaced(picture: &Picture<'_>, own: &NodeId) -> bool {
    picture.views.get(own).is_some_and(|view| {
        let replicas = view.nodes.values().filter(|it| it.master() == Some(own));
        let mut silent = replicas.filter(|it| picture.sight(&it.id) == Some(&Sight::Silent));
        silent.clone().count() > view.replication.unacknowledged_s.len() && silent.any(|it| it.failing == Failing::No)
    })
}
