//! Settings that let several servers run on one machine, in a lab or a test.

/// Flags that 4.48 needs and 4.18 rejects, as environment variables: `weed` also reads its flags from there, and
/// ignores unknown ones.
pub const ONE_MACHINE_ENV: [(&str, &str); 2] = [
    // Without this, no volume is copied from a loopback address.
    ("VOLUME_ALLOWUNTRUSTEDREMOTEENDPOINTS", "true"),
    // Without this, all gateways bind the same additional port.
    ("PORT_LANCE", "0"),
];
