//! What every session needs.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use quorate_api::tls::Tls;
use tokio::sync::mpsc;

use super::fanout::Fanout;
use super::greet::Rules;
use crate::builds::Builds;
use crate::certificates::Certificates;
use crate::mariadb::core::Input;

/// What every session needs.
#[derive(Debug)]
pub(crate) struct Gate {
    /// Certificates.
    pub(crate) tls: Arc<Tls>,
    /// Those of the peers.
    pub(crate) certificates: Arc<Certificates>,
    /// What the peers run.
    pub(crate) builds: Arc<Builds>,
    /// Who may come in.
    pub(crate) rules: Rules,
    /// Where events go.
    pub(crate) core: mpsc::Sender<Input>,
    /// Where routers get their tables.
    pub(crate) routes: Fanout,
    /// Numbers connections.
    pub(crate) ids: AtomicU64,
}
