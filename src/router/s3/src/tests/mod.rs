//! The router in front of scripted gateways, for faults that real ones cannot produce on demand.

mod faults;
mod retries;
mod site;
