//! Recognises the add-ons that a cluster already has. The install uses those, and never changes them.

use serde_json::Value;

use super::Addons;
use crate::kubernetes::inspect::{find, images, is_ours, kind, name, reference};
use crate::site::quorate_yaml::image;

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

impl Addons {
    /// `present` has the cluster's DaemonSets, APIServices, RuntimeClasses and MetalLB pools.
    pub(crate) fn existing(&self, present: &[Value]) -> Vec<Existing> {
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
        if let Some(nvidia) = &self.nvidia {
            let [class, plugin] = nvidia.objects();
            look("nvidia", vec![class.clone()], "RuntimeClass", &|it| {
                name(it) == name(&class)
            });
            look("nvidia", vec![plugin], "DaemonSet", &|it| runs(it, "k8s-device-plugin"));
        }
        if let Some(metallb) = &self.metallb {
            look("metallb", metallb.objects().into(), "IPAddressPool", &|it| {
                metallb.overlaps(it)
            });
        }
        if let Some(server) = &self.metrics_server {
            let objects = server.objects();
            look("metrics_server", objects.clone(), "APIService", &|it| {
                find(&objects, it).is_some()
            });
        }
        if let Some(collector) = &self.fluent_bit {
            look("fluent_bit", collector.objects(), "DaemonSet", &|it| {
                runs(it, "fluent-bit")
            });
        }
        existing
    }
}

fn runs(daemon_set: &Value, program: &str) -> bool {
    // AMD's device plugin has the same name as NVIDIA's.
    images(&daemon_set["spec"]["template"]["spec"])
        .any(|it| image::program(it).ends_with(program) && !it.contains("rocm/"))
}
