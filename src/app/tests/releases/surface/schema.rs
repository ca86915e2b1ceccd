//! Config keys, routes and JSON fields, from JSON Schema and OpenAPI.
//!
//! Fields are recorded by path (`clusters[].nodes[].id`, `*` for a map key), so renaming a Rust type changes nothing.

use serde_json::Value;

use super::Surface;

/// Walks one schema and records its fields under `prefix`.
struct Walk<'a> {
    document: &'a Value,
    prefix: String,
    surface: &'a mut Surface,
    /// The references being followed, to stop at recursive types.
    references: Vec<&'a str>,
}

pub(super) fn collect_config(role: &str, schema: &Value, surface: &mut Surface) {
    Walk::start(schema, format!("config {role}"), surface).visit(schema, "", true);
}

pub(super) fn collect_api(document: &Value, surface: &mut Surface) {
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods) {
            let route = format!("{} {path}", method.to_uppercase());
            surface.insert(format!("route {route}"));
            for parameter in elements(&operation["parameters"]).filter(|it| it["in"] != "path") {
                let name = parameter["name"].as_str().unwrap_or_default();
                surface.insert(format!("request {route} ?{name}"));
                if parameter["required"] == true {
                    surface.insert(format!("requires route {route}: ?{name}"));
                }
            }
            for (_, body) in entries(&operation["requestBody"]["content"]) {
                Walk::start(document, format!("request {route}"), surface).visit(&body["schema"], "", true);
            }
            for (status, response) in entries(&operation["responses"]) {
                let owner = if status.starts_with('2') { &route } else { "error" };
                for (_, body) in entries(&response["content"]) {
                    Walk::start(document, format!("json {owner}"), surface).visit(&body["schema"], "", false);
                }
            }
        }
    }
}

impl<'a> Walk<'a> {
    fn start(document: &'a Value, prefix: String, surface: &'a mut Surface) -> Self {
        surface.insert(prefix.clone());
        Self {
            document,
            prefix,
            surface,
            references: Vec::new(),
        }
    }

    fn item(&self, path: &str) -> String {
        format!("{} {path}", self.prefix).trim_end().to_owned()
    }

    /// `is_input`: users write this value, so its required keys are recorded.
    fn visit(&mut self, schema: &'a Value, path: &str, is_input: bool) {
        if let Some(reference) = schema["$ref"].as_str()
            && !self.references.contains(&reference)
            && let Some(target) = self.document.pointer(reference.trim_start_matches('#'))
        {
            self.references.push(reference);
            self.visit(target, path, is_input);
            self.references.pop();
        }
        let item = self.item(path);
        let values = elements(&schema["enum"]).chain(schema.get("const"));
        for value in values.filter_map(Value::as_str) {
            self.surface.insert(format!("{item} = {value}"));
        }
        let required = elements(&schema["required"]).filter_map(Value::as_str);
        for key in required.filter(|_| is_input) {
            self.surface.insert(format!("requires {item}: {key}"));
        }

        let dot = if path.is_empty() { "" } else { "." };
        let fields = entries(&schema["properties"]).map(|(name, field)| (format!("{path}{dot}{name}"), field));
        let containers = [
            (format!("{path}[]"), &schema["items"]),
            (format!("{path}{dot}*"), &schema["additionalProperties"]),
        ];
        for (path, child) in fields.chain(containers.into_iter().filter(|(_, child)| child.is_object())) {
            self.surface.insert(self.item(&path));
            self.visit(child, &path, is_input);
        }
        for part in elements(&schema["allOf"]) {
            self.visit(part, path, is_input);
        }
        let variants = elements(&schema["oneOf"]).chain(elements(&schema["anyOf"]));
        let variants: Vec<&Value> = variants.filter(|variant| variant["type"] != "null").collect();
        for variant in &variants {
            // What one of several alternatives requires is not required of the value.
            self.visit(variant, path, is_input && variants.len() == 1);
        }
    }
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
