//! The running Raft node and its API. Start with [`Node`].

mod error;
mod handle;
mod inner;
mod leadership;
mod members;
mod metrics;
mod publish;
mod start;

pub use error::{MemberError, ProposeError, ReadError, StartError};
pub use handle::Node;
pub(crate) use inner::Inner;
pub use leadership::{Leadership, Role};
pub use metrics::NodeMetrics;
