"""Strict schema validation. The schemas of MetalLB's resources are our own, and cover the fields that Quorate sets."""

import jsonschema
import kubernetes_validate

from .cluster import say

STRINGS = {"type": "array", "minItems": 1, "items": {"type": "string"}}


def fields(required, **optional):
    properties = required | optional
    return {"type": "object", "required": list(required), "properties": properties, "additionalProperties": False}


def metallb(spec):
    metadata = fields({"name": {"type": "string"}, "namespace": {"type": "string"}}, labels={"type": "object"})
    return fields({"apiVersion": {"const": "metallb.io/v1beta1"}, "kind": {}, "metadata": metadata, "spec": spec})


CUSTOM = {
    "IPAddressPool": metallb(fields({"addresses": STRINGS}, avoidBuggyIPs={"type": "boolean"})),
    "L2Advertisement": metallb(fields({"ipAddressPools": STRINGS}, interfaces=STRINGS)),
}


def validate(objects, version):
    for it in objects:
        if it["kind"] in CUSTOM:
            jsonschema.validate(it, CUSTOM[it["kind"]])
        else:
            # The library silently falls back to an older schema.
            assert kubernetes_validate.validate(it, version, strict=True) == version
    say(f"{len(objects)} objects of {len({it['kind'] for it in objects})} kinds")
