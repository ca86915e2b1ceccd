//! Conversions to and from the types of the objects' fields.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The JSON form, in which objects of different kinds share a list. Its keys are sorted.
pub(crate) fn value(object: &impl Serialize) -> Value {
    json!(object)
}

pub(crate) fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

pub(crate) fn strings(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    BTreeMap::from_iter(pairs.iter().map(|&(key, value)| (key.into(), value.into())))
}

pub(crate) fn quantities(pairs: &[(&str, &str)]) -> BTreeMap<String, Quantity> {
    BTreeMap::from_iter(pairs.iter().map(|&(key, size)| (key.into(), Quantity(size.into()))))
}

/// Extends an optional list. Without items, an absent list stays absent.
pub(crate) fn append<T>(list: &mut Option<Vec<T>>, items: impl IntoIterator<Item = T>) {
    for item in items {
        list.get_or_insert_default().push(item);
    }
}

/// A short hash of `text`: eight hexadecimal digits.
pub(crate) fn digest(text: &str) -> String {
    let digest = Sha256::digest(text);
    digest.iter().take(4).map(|byte| format!("{byte:02x}")).collect()
}
