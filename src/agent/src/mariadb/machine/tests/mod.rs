//! The machine's rules, one file per concern.

mod disk;
mod failsafe;
mod lease;
mod orders;
mod primary;
mod rebuild;
mod replica;
mod rig;
mod stop;
