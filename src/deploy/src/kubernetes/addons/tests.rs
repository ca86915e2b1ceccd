//! The consistency of the add-ons' objects.

use serde_json::json;

use super::directory::objects_of;
use super::{coredns, existing};
use crate::kubernetes::inspect::{is_workload, items, kind, name, text};
use crate::site::quorate_yaml::platform::Addons;

const ALL: &str = "{nvidia: {}, metallb: {addresses: [10.0.0.240-10.0.0.250, 10.0.1.0/28]}, nfs: {server: 10.0.0.10, path: /srv}, \
    metrics_server: {}, fluent_bit: {output: {name: forward, port: 24224}}, coredns: {forward: {corp.example: [10.0.0.2]}}}";

fn parse(yaml: &str) -> Addons {
    serde_saphyr::from_str(yaml).unwrap()
}

#[test]
fn the_image_list_covers_every_container_and_every_mount_has_a_volume() {
    let addons = parse(ALL);
    addons.check().unwrap();
    let workloads = Vec::from_iter(objects_of(&addons, "tier", None).into_iter().filter(is_workload));
    assert_eq!(workloads.len(), 3);
    for workload in &workloads {
        let pod = &workload["spec"]["template"]["spec"];
        assert!(addons.images().contains(&text(&pod["containers"][0]["image"])));
        for mount in items(&pod["containers"][0]["volumeMounts"]) {
            assert!(
                items(&pod["volumes"]).iter().any(|it| it["name"] == mount["name"]),
                "{mount}"
            );
        }
    }
}

#[test]
fn the_backup_volume_is_retained_and_reserved_for_its_claim() {
    let objects = objects_of(&parse(ALL), "tier", Some("backups"));
    let [volume, claim] =
        ["PersistentVolume", "PersistentVolumeClaim"].map(|of| objects.iter().find(|it| kind(it) == of).unwrap());
    assert_eq!(volume["spec"]["persistentVolumeReclaimPolicy"], "Retain");
    assert_eq!(volume["spec"]["claimRef"]["name"], name(claim));
    assert_eq!(claim["spec"]["volumeName"], name(volume));
}

#[test]
fn coredns_forwards_only_the_listed_zones() {
    let corefile =
        |yaml| text(&coredns::config_map(&parse(yaml).coredns.unwrap(), "site.local")["data"]["Corefile"]).to_owned();
    assert!(!corefile("coredns: {}").contains("forward"));
    let stub = corefile(ALL);
    assert!(stub.contains("kubernetes site.local ") && stub.contains("\ncorp.example {") && stub.contains("NXDOMAIN"));
    let upstream = corefile("coredns: {forward: {'.': ['10.0.0.2:5353']}}");
    assert!(upstream.contains("forward . 10.0.0.2:5353") && !upstream.contains("NXDOMAIN"));
    parse(ALL).coredns.unwrap().check_zones("corp.example").unwrap_err();
}

#[test]
fn site_add_ons_replace_bundled_ones_unless_those_are_installed() {
    let daemon =
        |image: &str| json!({"kind": "DaemonSet", "spec": {"template": {"spec": {"containers": [{"image": image}]}}}});
    let pool = |range: &str| json!({"kind": "IPAddressPool", "spec": {"addresses": [range]}});
    let named = |kind: &str, name: &str| json!({"kind": kind, "metadata": {"name": name}});
    let addons = parse(ALL);
    for (object, expected) in [
        (daemon("nvcr.io/nvidia/k8s-device-plugin:v0.14.0"), Some("nvidia")),
        (daemon("mirror:5000/k8s-device-plugin@sha256:0f"), Some("nvidia")),
        (daemon("rocm/k8s-device-plugin"), None),
        (daemon("cr.fluentbit.io/fluent/fluent-bit:2.1"), Some("fluent_bit")),
        (named("RuntimeClass", "nvidia"), Some("nvidia")),
        (named("RuntimeClass", "gvisor"), None),
        (named("APIService", "v1beta1.metrics.k8s.io"), Some("metrics_server")),
        (pool("10.0.0.240-10.0.0.255"), Some("metallb")),
        (pool("10.0.0.0/8"), Some("metallb")),
        (pool("10.0.1.15/32"), Some("metallb")),
        (pool("10.0.0.251 - 10.0.0.255"), None),
        (pool("fd00::/64"), None),
    ] {
        let found = existing(&addons, std::slice::from_ref(&object));
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| it.addon)),
            Vec::from_iter(expected),
            "{object}"
        );
        assert!(existing(&addons, &[objects_of(&addons, "tier", None), vec![object]].concat()).is_empty());
    }
}
