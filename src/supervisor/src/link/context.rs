//! The state that all link sessions share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use quorate_api::tls::Tls;
use tokio::sync::mpsc;

use super::fanout::Fanout;
use super::greet::AdmissionRules;
use crate::certificates::Certificates;
use crate::components::Components;
use crate::mariadb::core::Input;

/// The state that all link sessions share.
#[derive(Debug)]
pub(crate) struct LinkContext {
    /// This supervisor's TLS configuration.
    pub(crate) tls: Arc<Tls>,
    /// The peers' certificates.
    pub(crate) certificates: Arc<Certificates>,
    /// The peers' builds and hosts.
    pub(crate) components: Arc<Components>,
    /// The rules for accepting a peer's link.
    pub(crate) rules: AdmissionRules,
    /// The input queue of the main event loop (`Core`).
    pub(crate) core: mpsc::Sender<Input>,
    /// The broadcast of route tables.
    pub(crate) routes: Fanout,
    /// The next connection ID.
    pub(crate) ids: AtomicU64,
}
