//! Replaces a name from `hosts` with its address, in the settings that take an address.

use quorate_router::InferenceSide;
use serde_json::{Map, Value};

use super::settings::Settings;

/// The lists of `HOST` or `HOST:PORT` in the sections of `router`.
const ROUTER_LISTS: [(&str, &str); 4] = [
    ("listen", "proxy_from"),
    ("redis", "nodes"),
    ("s3", "gateways"),
    ("s3", "filers"),
];
/// With HTTPS a name stays, because the server's certificate is checked against it.
const HTTP: &str = "http://";

/// The routers' `inference` section.
pub(super) fn inference(settings: &Settings) -> Option<InferenceSide> {
    let mut inference = settings.inference.clone()?;
    for server in &mut inference.servers {
        server.host = resolve(settings, &server.host);
    }
    Some(inference)
}

/// The sections of `router`.
pub(crate) fn router_sections(settings: &Settings) -> Map<String, Value> {
    let mut sections = settings.router.clone();
    for (section, key) in ROUTER_LISTS {
        let list = sections.get_mut(section).and_then(|it| it.get_mut(key)?.as_array_mut());
        for entry in list.into_iter().flatten() {
            if let Value::String(address) = entry {
                *address = resolve(settings, address);
            }
        }
    }
    sections
}

/// The URL of a server.
pub(super) fn url(settings: &Settings, url: &str) -> String {
    url.strip_prefix(HTTP)
        .map_or_else(|| url.to_owned(), |rest| HTTP.to_owned() + &resolve(settings, rest))
}

/// Whether one of these settings names `host`, which then needs no role of its own.
pub(crate) fn is_named(settings: &Settings, host: &str) -> bool {
    let servers = settings.inference.iter().flat_map(|it| &it.servers);
    let lists = ROUTER_LISTS
        .iter()
        .filter_map(|(section, key)| settings.router.get(*section)?[key].as_array());
    let endpoint = settings
        .backup
        .as_ref()
        .and_then(|it| it.endpoint.as_ref()?.strip_prefix(HTTP));
    servers
        .map(|it| it.host.as_str())
        .chain(lists.flatten().filter_map(Value::as_str))
        .chain(endpoint)
        .any(|address| split(address).0 == host)
}

fn resolve(settings: &Settings, address: &str) -> String {
    let (host, rest) = split(address);
    settings.hosts.get(host).map_or(host, String::as_str).to_owned() + rest
}

/// The host, and the port or path that follows it.
fn split(address: &str) -> (&str, &str) {
    address.split_at(address.find([':', '/']).unwrap_or(address.len()))
}
