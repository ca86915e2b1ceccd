//! The lexer for MariaDB statements that are in memory as a whole. The router, the binlog search and the event tracking all use it.

#![cfg_attr(
    not(test),
    deny(
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::cast_possible_truncation
    )
)]

pub mod lex;
pub mod word;
