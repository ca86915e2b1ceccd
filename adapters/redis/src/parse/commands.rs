//! Parses the reply to `COMMAND`.
//!
//! ```text
//! name arity [flags] first last step [categories] [tips] [[key specification] …] [[subcommand] …]
//! ```

use std::collections::BTreeMap;

use quorate_model::redis::{BeginSearch, Command, FindKeys, KeySpec, RequestPolicy, ResponsePolicy};
use redis::Value;

use crate::ParseError;

/// Every command by its lower-case name. Fails for servers before 7.0, which report no key specifications.
pub(crate) fn commands(reply: &Value) -> Result<BTreeMap<Vec<u8>, Command>, ParseError> {
    let commands: Option<BTreeMap<_, _>> = items(reply).map(|all| all.iter().filter_map(command).collect());
    commands
        .filter(|commands| commands.get(b"get".as_slice()).is_some_and(|get| !get.keys.is_empty()))
        .ok_or_else(|| ParseError {
            what: "key specifications (Redis 7.0 or later)".to_owned(),
            of: "COMMAND",
        })
}

fn command(value: &Value) -> Option<(Vec<u8>, Command)> {
    let [name, arity, flags, _, _, _, _, tips, keys, subcommands, ..] = items(value)? else {
        return None;
    };
    let (flags, tips) = (words(flags), words(tips));
    let has = |flag: &str| flags.iter().any(|it| it == flag);
    let tip = |name: &str| tips.iter().find_map(|tip| tip.strip_prefix(name));
    let name = text(name)?.to_ascii_lowercase();
    let subcommands = items(subcommands).unwrap_or_default().iter().filter_map(command);
    let command = Command {
        arity: number(arity)?,
        reads: has("readonly"),
        writes: has("write"),
        blocks: has("blocking"),
        request_policy: match tip("request_policy:") {
            None => RequestPolicy::Owner,
            Some("all_shards") => RequestPolicy::Shards,
            Some("all_nodes") => RequestPolicy::Nodes,
            Some("multi_shard") => RequestPolicy::MultiShard,
            Some(_) => RequestPolicy::Special,
        },
        response_policy: match tip("response_policy:") {
            None => ResponsePolicy::List,
            Some("one_succeeded") => ResponsePolicy::One,
            Some("all_succeeded") => ResponsePolicy::All,
            Some("agg_logical_and") => ResponsePolicy::And,
            Some("agg_logical_or") => ResponsePolicy::Or,
            Some("agg_min") => ResponsePolicy::Min,
            Some("agg_max") => ResponsePolicy::Max,
            Some("agg_sum") => ResponsePolicy::Sum,
            Some(_) => ResponsePolicy::Special,
        },
        keys: items(keys).unwrap_or_default().iter().filter_map(key_spec).collect(),
        subcommands: subcommands
            .map(|(name, command)| {
                // `config|get`
                let word = name.rsplit(|byte| *byte == b'|').next().unwrap_or_default();
                (word.to_vec(), command)
            })
            .collect(),
    };
    Some((name.into_bytes(), command))
}

/// Parses a key specification. Those of type `unknown` are skipped: the server checks such keys itself, and they are
/// never a command's only keys.
fn key_spec(value: &Value) -> Option<KeySpec> {
    let spec = fields(value);
    let begin = fields(spec.get("begin_search")?);
    let (kind, begin) = (text(begin.get("type")?)?, fields(begin.get("spec")?));
    let begin = match kind.as_str() {
        "index" => BeginSearch::At(usize::try_from(number(begin.get("index")?)?).ok()?),
        "keyword" => BeginSearch::After {
            word: text(begin.get("keyword")?)?.into_bytes(),
            from: number(begin.get("startfrom")?)?,
        },
        _ => return None,
    };
    let find = fields(spec.get("find_keys")?);
    let (kind, find) = (text(find.get("type")?)?, fields(find.get("spec")?));
    let count = |name: &str| usize::try_from(number(find.get(name)?)?).ok();
    let find = match kind.as_str() {
        "range" => FindKeys::Range {
            last: number(find.get("lastkey")?)?,
            step: count("keystep")?,
            limit: count("limit")?,
        },
        "keynum" => FindKeys::KeyNum {
            count: count("keynumidx")?,
            first: count("firstkey")?,
            step: count("keystep")?,
        },
        _ => return None,
    };
    Some(KeySpec { begin, find })
}

fn items(value: &Value) -> Option<&[Value]> {
    match value {
        Value::Array(items) | Value::Set(items) => Some(items),
        _ => None,
    }
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::BulkString(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Value::SimpleString(text) => Some(text.clone()),
        _ => None,
    }
}

const fn number(value: &Value) -> Option<i64> {
    match value {
        Value::Int(number) => Some(*number),
        _ => None,
    }
}

fn words(value: &Value) -> Vec<String> {
    items(value).unwrap_or_default().iter().filter_map(text).collect()
}

/// Reads an array of alternating names and values.
fn fields(value: &Value) -> BTreeMap<String, &Value> {
    let (pairs, _) = items(value).unwrap_or_default().as_chunks();
    let pairs = pairs.iter().filter_map(|[name, value]| Some((text(name)?, value)));
    pairs.collect()
}
