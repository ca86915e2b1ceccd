//! What the servers need to run side by side on one machine, in a lab or a test.

/// Flags that 4.48 needs and 4.18 refuses, as environment variables: `weed` reads each flag from there too, and ignores what it does not know.
pub const ONE_MACHINE_ENV: [(&str, &str); 2] = [
    // Or no volume is copied from a loopback address.
    ("VOLUME_ALLOWUNTRUSTEDREMOTEENDPOINTS", "true"),
    // Or every gateway wants the same further port.
    ("PORT_LANCE", "0"),
];
