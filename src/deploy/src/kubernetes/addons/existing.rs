//! Recognises the add-ons that a cluster already has. The install uses those, and never changes them.

use serde_json::Value;

use super::{fluent_bit, metallb, metrics_server, nvidia};
use crate::kubernetes::inspect::{find, images, is_ours, items, kind, name, reference, text};
use crate::site::quorate_yaml::image;
use crate::site::quorate_yaml::platform::Addons;

/// An object of the site that takes the place of an add-on, or of part of one.
#[derive(Debug)]
pub(crate) struct Existing {
    /// The add-on's key.
    pub addon: &'static str,
    /// The site's object.
    pub found: String,
    /// The objects that are not installed.
    pub replaces: Vec<Value>,
}

/// `present` has the cluster's DaemonSets, APIServices, RuntimeClasses and MetalLB pools.
pub(crate) fn existing(addons: &Addons, present: &[Value]) -> Vec<Existing> {
    let mut existing = Vec::new();
    let mut look = |addon, replaces: Vec<Value>, of_kind: &str, matches: &dyn Fn(&Value) -> bool| {
        // What an earlier install has added stays managed.
        let is_installed = replaces.iter().any(|it| find(present, it).is_some_and(is_ours));
        let found = present
            .iter()
            .find(|it| kind(it) == of_kind && !is_ours(it) && matches(it));
        existing.extend(found.filter(|_| !is_installed).map(|it| Existing {
            addon,
            found: reference(it),
            replaces,
        }));
    };
    if let Some(settings) = &addons.nvidia {
        let [class, plugin] = nvidia::objects(settings);
        look("nvidia", vec![class.clone()], "RuntimeClass", &|it| {
            name(it) == name(&class)
        });
        look("nvidia", vec![plugin], "DaemonSet", &|it| runs(it, "k8s-device-plugin"));
    }
    if let Some(pool) = &addons.metallb {
        look("metallb", metallb::objects(pool).into(), "IPAddressPool", &|it| {
            items(&it["spec"]["addresses"])
                .iter()
                .any(|range| pool.overlaps(text(range)))
        });
    }
    if let Some(server) = &addons.metrics_server {
        let objects = metrics_server::objects(server);
        look("metrics_server", objects.clone(), "APIService", &|it| {
            find(&objects, it).is_some()
        });
    }
    if let Some(collector) = &addons.fluent_bit {
        look("fluent_bit", fluent_bit::objects(collector), "DaemonSet", &|it| {
            runs(it, "fluent-bit")
        });
    }
    existing
}

fn runs(daemon_set: &Value, program: &str) -> bool {
    // AMD's device plugin has the same name as NVIDIA's.
    images(&daemon_set["spec"]["template"]["spec"])
        .any(|it| image::program(it).ends_with(program) && !it.contains("rocm/"))
}
