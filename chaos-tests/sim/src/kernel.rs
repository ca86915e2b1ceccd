//! The engine-independent core of the simulations: clocks, network, event queue and trace, all in virtual time.

pub(crate) mod clock;
pub(crate) mod network;
pub(crate) mod queue;
pub(crate) mod trace;

pub(crate) use quorate_testkit::Rng;
