//! The lexer for MariaDB statements that are in memory as a whole. The router, the binlog search and the event tracking all use it.
//!
//! [`quote`] goes the other way: it writes names and values into statements.

#![cfg_attr(
    not(test),
    deny(
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::cast_possible_truncation
    )
)]

pub mod lex;
pub mod quote;
pub mod word;
