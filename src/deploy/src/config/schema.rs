//! The JSON Schema of a settings file, for editors.

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

use super::spelling::Unit;

/// The schema of `T`, with the other spellings that the reader accepts. It follows draft 7, which all editors support.
pub fn settings_schema<T: JsonSchema>() -> Schema {
    let settings = SchemaSettings::draft07().with_transform(RecursiveTransform(accept_spellings));
    settings.into_generator().into_root_schema_for::<T>()
}

fn accept_spellings(schema: &mut Schema) {
    // In a map of text, `1000` and `true` need no quotes.
    if let Some(kind) = schema
        .pointer_mut("/additionalProperties/type")
        .filter(|it| **it == "string")
    {
        *kind = json!(["string", "number", "boolean"]);
    }
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    for (name, property) in properties.into_iter().flatten() {
        let mut kinds = match &property["type"] {
            Value::Array(kinds) => kinds.clone(),
            kind => vec![kind.clone()],
        };
        if let Some(unit) = Unit::of(name).filter(|_| kinds.contains(&json!("integer"))) {
            kinds.push("string".into());
            property["type"] = kinds.into();
            property["pattern"] = unit.pattern().into();
        }
    }
}
