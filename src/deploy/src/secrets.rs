//! The passwords, keys and tokens of a site, and their rotation.
//!
//! ```text
//!   secrets/NAME + secrets/NAME.state ─► SecretSet ─► what servers accept, and what clients send
//! ```
//!
//! A rotation only moves a secret's state through three stages. Each is then installed like any other change of the
//! site, and works whichever process restarts first:
//!
//! | stage | servers accept | clients send |
//! |---|---|---|
//! | preparing | old and new | old |
//! | switching | old and new | new |
//! | revoking | new | new |

mod catalogue;
mod redis;
mod restored;
pub(crate) mod s3;
pub(crate) mod state;
mod tokens;

pub(crate) use catalogue::{Entry, Kind, SecretSet};
pub(crate) use redis::redis_login;
pub use restored::revoked_later;
