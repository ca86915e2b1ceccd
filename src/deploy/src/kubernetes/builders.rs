//! Typed builders for the objects of all components.
//!
//! Each returns a `k8s_openapi` value, which the caller completes with struct update syntax. [`App`] builds whole objects.

mod app;
mod container;
mod convert;
mod pod;
mod rbac;
mod volume;

pub(crate) use self::app::*;
pub(super) use self::container::*;
pub(super) use self::convert::*;
pub(super) use self::pod::*;
pub(super) use self::rbac::*;
pub(super) use self::volume::*;
