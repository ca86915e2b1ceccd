//! Routers: as an application's sidecar, or behind the Services `NAME-rw` and `NAME-ro`.

pub(super) mod component;
pub(super) mod container;
pub(super) mod inject;
mod lint;
pub(super) mod services;
pub(super) mod sidecar;

pub(crate) use self::container::secret;
