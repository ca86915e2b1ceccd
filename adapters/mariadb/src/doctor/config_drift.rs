//! Reads the settings that must be equal on all nodes.

use std::collections::BTreeMap;

use quorate_model::mariadb::UNIFORM_SETTINGS;

use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

pub(super) async fn read(session: &mut Session, deadline: Deadline) -> Result<BTreeMap<String, String>, SqlError> {
    let columns: Vec<String> = UNIFORM_SETTINGS
        .iter()
        .map(|setting| match setting.expression {
            Some(expression) => expression.to_owned(),
            None => format!("CAST(@@GLOBAL.{} AS CHAR)", setting.variable),
        })
        .collect();
    let sql = format!("SELECT {}", columns.join(", "));
    let row = session
        .row("read the settings that nodes have in common", &sql, deadline.left())
        .await?;
    Ok(UNIFORM_SETTINGS
        .iter()
        .enumerate()
        .filter_map(|(at, setting)| Some((setting.variable.to_owned(), cell::<String>(&row, at)?)))
        .collect())
}
