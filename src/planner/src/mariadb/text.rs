//! Renders the types in `explain`. Every sentence of the MariaDB planner is here, apart from those of its audit.
//!
//! A value is rendered when it enters a plan, a refusal or a change for the Raft log. Nothing here decides anything.

mod ackset;
mod action;
mod blocked;
mod election;
mod evidence;
mod forecast;
mod node;
mod reason;
mod rebuild;
mod remedy;
mod request;
mod wait;

use std::fmt::Display;
use std::time::Duration;

use quorate_model::NodeId;

use super::explain::{
    AckSetChange, Action, CancelCause, Election, EpochFact, Fact, LogBehind, MaintenanceEffect, NodeNote, Reason,
    RebuildCause, Stall, SwitchoverCause, Wait,
};

/// Lets a type be passed wherever the model stores text.
macro_rules! into_string {
    ($($name:ident),*) => {$(
        impl From<$name<'_>> for String {
            fn from(value: $name<'_>) -> Self {
                value.to_string()
            }
        }
    )*};
}

into_string!(
    AckSetChange,
    Action,
    Election,
    EpochFact,
    Fact,
    LogBehind,
    MaintenanceEffect,
    NodeNote,
    Reason,
    RebuildCause,
    Stall,
    SwitchoverCause,
    Wait
);

impl From<CancelCause> for String {
    fn from(cause: CancelCause) -> Self {
        cause.to_string()
    }
}

/// Formats a duration: in milliseconds below ten seconds, otherwise in seconds.
fn ms(span: Duration) -> String {
    if span < Duration::from_secs(10) {
        format!("{} ms", span.as_millis())
    } else {
        format!("{} s", span.as_secs())
    }
}

fn join(items: &[impl Display], separator: &str) -> String {
    let items: Vec<String> = items.iter().map(ToString::to_string).collect();
    items.join(separator)
}

fn names(nodes: &[&NodeId]) -> String {
    join(nodes, " and ")
}

/// The value between `before` and `after`, or nothing if there is no value.
fn optional(before: &str, value: Option<impl Display>, after: &str) -> String {
    value.map_or_else(String::new, |value| format!("{before}{value}{after}"))
}
