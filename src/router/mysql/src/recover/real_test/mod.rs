//! Checks verdicts against the actual data on real servers: a primary and a semi-synchronous replica.

mod client;
mod lab;
mod results;
mod rounds;
mod special;
