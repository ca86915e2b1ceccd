//! Database and table names on the command line, optionally in backticks.

use quorate_output::Problem;

/// Returns the database and the table. `default` is the database of an unqualified name.
pub(super) fn table(flag: &str, text: &str, default: Option<&str>) -> Result<(String, String), Problem> {
    match (split(text).as_deref(), default) {
        (Some([database, table]), _) => Ok((database.clone(), table.clone())),
        (Some([table]), Some(database)) => Ok((database.to_owned(), table.clone())),
        _ => Err(invalid(flag, text, "DATABASE.TABLE")),
    }
}

pub(super) fn database(flag: &str, text: &str) -> Result<String, Problem> {
    match split(text).as_deref() {
        Some([name]) => Ok(name.clone()),
        _ => Err(invalid(flag, text, "a database name")),
    }
}

fn invalid(flag: &str, text: &str, expected: &str) -> Problem {
    Problem::usage(
        format!("{flag}: expected {expected}, found \"{text}\""),
        "quote a name that contains a dot or a backtick as in SQL, for example '`my.app`.orders'",
    )
}

/// None for an empty part or a misplaced backtick.
fn split(text: &str) -> Option<Vec<String>> {
    let (mut parts, mut chars) = (Vec::new(), text.chars().peekable());
    loop {
        let mut part = String::new();
        if chars.next_if_eq(&'`').is_some() {
            loop {
                let next = chars.next()?;
                if next == '`' && chars.next_if_eq(&'`').is_none() {
                    break;
                }
                part.push(next);
            }
        } else {
            part.extend(std::iter::from_fn(|| chars.next_if(|next| !matches!(next, '.' | '`'))));
        }
        if part.is_empty() {
            return None;
        }
        parts.push(part);
        match chars.next() {
            None => return Some(parts),
            Some('.') => {}
            Some(_) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_split_as_in_sql() {
        assert_eq!(split("app.größe; x").unwrap(), ["app", "größe; x"]);
        assert_eq!(split("`my.app`.`a``b`").unwrap(), ["my.app", "a`b"]);
        assert_eq!(
            table("--as", "t", Some("app")).unwrap(),
            ("app".to_owned(), "t".to_owned())
        );
        for text in ["", "t", "app.", ".t", "a.b.c", "app.`t", "app.t`", "`app`x.t", "``.t"] {
            assert!(table("--table", text, None).is_err(), "{text}");
        }
        assert!(database("--database", "app.t").is_err());
    }
}
