//! Prints a role's configuration for a host, without the settings that keep their defaults.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The fields of `config` that are needed to read it back unchanged, and all those at or below the JSON pointers `shown`.
pub(super) fn without_defaults<T: Serialize + DeserializeOwned>(config: &T, shown: &[&str]) -> anyhow::Result<Value> {
    let full = serde_json::to_value(config)?;
    let reads_back = |candidate: &Value| {
        let read = T::deserialize(candidate).and_then(serde_json::to_value);
        read.is_ok_and(|read| read == full)
    };
    let (mut short, mut pending) = (full.clone(), vec![String::new()]);
    while let Some(section) = pending.pop() {
        let keys = short.pointer(&section).and_then(Value::as_object).into_iter();
        for key in Vec::from_iter(keys.flat_map(|it| it.keys().cloned())) {
            let pointer = format!("{section}/{key}");
            if shown.contains(&pointer.as_str()) {
                continue;
            }
            let mut candidate = short.clone();
            if let Some(Value::Object(fields)) = candidate.pointer_mut(&section) {
                fields.remove(&key);
            }
            let has_shown_field = shown.iter().any(|it| it.starts_with(&format!("{pointer}/")));
            if !has_shown_field && reads_back(&candidate) {
                short = candidate;
            } else {
                pending.push(pointer);
            }
        }
    }
    Ok(short)
}
