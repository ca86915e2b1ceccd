//! A setting that takes one section or a list of them.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// One section or a list of them. A single entry is serialized as a section, which earlier releases read, unless it was read as a list.
#[derive(Debug, Clone, Eq)]
pub struct OneOrMany<T> {
    entries: Vec<T>,
    read_as_list: bool,
}

impl<T> OneOrMany<T> {
    /// Whether there is no entry.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Each entry with its path in the file, for messages: `key` or `key[INDEX]`.
    pub fn with_paths(&self, key: &'static str) -> impl Iterator<Item = (String, &T)> {
        let path = move |index| match self.section() {
            Some(_) => key.to_owned(),
            None => format!("{key}[{index}]"),
        };
        (0..self.entries.len()).map(path).zip(&self.entries)
    }

    fn section(&self) -> Option<&T> {
        self.entries
            .first()
            .filter(|_| self.entries.len() == 1 && !self.read_as_list)
    }
}

impl<T> Default for OneOrMany<T> {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl<T: PartialEq> PartialEq for OneOrMany<T> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl<T> From<Vec<T>> for OneOrMany<T> {
    fn from(entries: Vec<T>) -> Self {
        Self {
            entries,
            read_as_list: false,
        }
    }
}

impl<T> FromIterator<T> for OneOrMany<T> {
    fn from_iter<I: IntoIterator<Item = T>>(entries: I) -> Self {
        Vec::from_iter(entries).into()
    }
}

impl<T> Deref for OneOrMany<T> {
    type Target = Vec<T>;

    fn deref(&self) -> &Vec<T> {
        &self.entries
    }
}

impl<T> DerefMut for OneOrMany<T> {
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut self.entries
    }
}

impl<T: Serialize> Serialize for OneOrMany<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.section() {
            Some(section) => section.serialize(serializer),
            None => self.entries.serialize(serializer),
        }
    }
}

// An untagged enum would lose the field and line of an error inside an entry.
impl<'de, T: Deserialize<'de>> Deserialize<'de> for OneOrMany<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EntriesVisitor(PhantomData))
    }
}

struct EntriesVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for EntriesVisitor<T> {
    type Value = OneOrMany<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a section of `key: value` lines, or a list of sections")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Self::Value, E> {
        Ok(OneOrMany::default())
    }

    fn visit_none<E: de::Error>(self) -> Result<Self::Value, E> {
        self.visit_unit()
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map)).map(|entry| vec![entry].into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<Self::Value, A::Error> {
        let entries = Vec::deserialize(SeqAccessDeserializer::new(seq))?;
        Ok(OneOrMany {
            entries,
            read_as_list: true,
        })
    }
}

impl<T: JsonSchema> JsonSchema for OneOrMany<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("OneOrMany{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let entry = generator.subschema_for::<T>();
        json_schema!({"anyOf": [entry, {"type": "array", "items": entry}, {"type": "null"}]})
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_form_keeps_its_shape_and_paths() {
        for (written, paths) in [
            (json!({"a": 1}), vec!["k"]),
            (json!([{"a": 1}]), vec!["k[0]"]),
            (json!([{}, {}]), vec!["k[0]", "k[1]"]),
        ] {
            let read: OneOrMany<Value> = serde_json::from_value(written.clone()).unwrap();
            assert_eq!(json!(read), written);
            assert_eq!(Vec::from_iter(read.with_paths("k").map(|(path, _)| path)), paths);
        }
        assert!(
            serde_json::from_value::<OneOrMany<Value>>(Value::Null)
                .unwrap()
                .is_empty()
        );
    }
}
