//! MariaDB: the declaration, the agreed state, reports, orders and routes of a primary and its replicas.

pub(crate) mod admission;
pub(crate) mod ailment;
pub(crate) mod alike;
mod apply;
pub(crate) mod evidence;
pub(crate) mod gtid;
pub(crate) mod observations;
pub(crate) mod order;
pub(crate) mod plan;
pub(crate) mod reason;
pub(crate) mod rebuild;
pub(crate) mod report;
pub(crate) mod route;
pub(crate) mod spec;
pub(crate) mod state;
pub(crate) mod timeline;
pub(crate) mod version;
