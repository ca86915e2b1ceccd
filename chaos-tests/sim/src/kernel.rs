//! Virtual time: what any simulation needs, whatever its machines are.

pub(crate) mod clock;
pub(crate) mod network;
pub(crate) mod queue;
pub(crate) mod trace;

pub(crate) use quorate_testkit::Rng;
