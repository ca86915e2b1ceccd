//! Converts tensor elements between JSON and Triton's little-endian binary encoding.

use serde_json::Value;

const DATATYPES: [(&str, Datatype); 14] = [
    ("BOOL", Datatype::Bool),
    ("UINT8", Datatype::Unsigned(1)),
    ("UINT16", Datatype::Unsigned(2)),
    ("UINT32", Datatype::Unsigned(4)),
    ("UINT64", Datatype::Unsigned(8)),
    ("INT8", Datatype::Signed(1)),
    ("INT16", Datatype::Signed(2)),
    ("INT32", Datatype::Signed(4)),
    ("INT64", Datatype::Signed(8)),
    ("FP16", Datatype::Half(Half { fraction_bits: 10 })),
    ("BF16", Datatype::Half(Half { fraction_bits: 7 })),
    ("FP32", Datatype::Single),
    ("FP64", Datatype::Double),
    ("BYTES", Datatype::Bytes),
];

/// An element type. Integers carry their size in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Datatype {
    Bool,
    Unsigned(usize),
    Signed(usize),
    Half(Half),
    Single,
    Double,
    Bytes,
}

/// A 16-bit floating-point format.
#[derive(Debug, Clone, Copy)]
pub(super) struct Half {
    fraction_bits: i32,
}

impl Datatype {
    pub(super) fn named(name: &str) -> Result<Self, String> {
        let found = DATATYPES.iter().find(|(known, _)| *known == name);
        found.map(|(_, datatype)| *datatype).ok_or_else(|| {
            let names = DATATYPES.map(|(name, _)| name).join(", ");
            format!("datatype {name:?} is unknown; use one of {names}")
        })
    }

    /// Returns `None` if the value has another type or is out of range.
    pub(super) fn encode(self, value: &Value) -> Option<Vec<u8>> {
        Some(match self {
            Self::Bool => vec![u8::from(value.as_bool()?)],
            Self::Unsigned(size) | Self::Signed(size) => {
                let number = integer(value)?;
                let bytes = number.to_le_bytes()[..size].to_vec();
                let decoded = self.decode(&mut bytes.as_slice())?;
                (integer(&decoded)? == number).then_some(bytes)?
            }
            Self::Half(half) => half.encode(value.as_f64()?)?.to_le_bytes().to_vec(),
            Self::Single => {
                let number = value.as_f64()? as f32;
                number.is_finite().then(|| number.to_le_bytes().to_vec())?
            }
            Self::Double => value.as_f64()?.to_le_bytes().to_vec(),
            Self::Bytes => {
                let text = value.as_str()?.as_bytes();
                [u32::try_from(text.len()).ok()?.to_le_bytes().as_slice(), text].concat()
            }
        })
    }

    /// Takes one element from the front of `bytes`. NaN and the infinities become null.
    pub(super) fn decode(self, bytes: &mut &[u8]) -> Option<Value> {
        Some(match self {
            Self::Bool => Value::from(take(bytes, 1)? != 0),
            Self::Unsigned(size) => Value::from(take(bytes, size)?),
            Self::Signed(size) => {
                let unused_bits = 64 - 8 * size;
                Value::from((take(bytes, size)? << unused_bits).cast_signed() >> unused_bits)
            }
            Self::Half(half) => Value::from(half.decode(take(bytes, 2)? as u16)),
            Self::Single => Value::from(f32::from_bits(take(bytes, 4)? as u32)),
            Self::Double => Value::from(f64::from_bits(take(bytes, 8)?)),
            Self::Bytes => {
                let length = take(bytes, 4)? as usize;
                Value::from(String::from_utf8_lossy(bytes.split_off(..length)?))
            }
        })
    }

    /// The tolerance applies to floating-point types only. It is absolute below 1 and relative above.
    pub(super) fn matches(self, actual: &Value, expected: &Value, tolerance: f64) -> bool {
        match self {
            Self::Bool | Self::Bytes => actual == expected,
            Self::Unsigned(_) | Self::Signed(_) => integer(actual) == integer(expected),
            Self::Half(_) | Self::Single | Self::Double => {
                let pair = actual.as_f64().zip(expected.as_f64());
                pair.is_some_and(|(actual, expected)| (actual - expected).abs() <= tolerance * expected.abs().max(1.0))
            }
        }
    }
}

impl Half {
    const SIGN: u16 = 0x8000;

    fn infinity(self) -> u16 {
        Self::SIGN - (1_u16 << self.fraction_bits)
    }

    /// The exponent of the smallest normal number.
    fn exponent_min(self) -> i32 {
        2 - (1_i32 << (14 - self.fraction_bits))
    }

    /// The distance between neighbouring numbers, `binade` powers of two above the smallest normal number.
    fn spacing(self, binade: i32) -> f64 {
        2_f64.powi(self.exponent_min() + binade - self.fraction_bits)
    }

    fn encode(self, number: f64) -> Option<u16> {
        let binade = (number.abs().log2().floor() - f64::from(self.exponent_min())).max(0.0) as i32;
        let significand = (number.abs() / self.spacing(binade)).round_ties_even() as i32;
        let magnitude = u16::try_from((binade << self.fraction_bits) + significand).ok()?;
        let sign = if number.is_sign_negative() { Self::SIGN } else { 0 };
        (magnitude < self.infinity()).then_some(sign | magnitude)
    }

    fn decode(self, bits: u16) -> f64 {
        let magnitude = i32::from(bits & !Self::SIGN);
        if magnitude >= i32::from(self.infinity()) {
            return f64::NAN;
        }
        let binade = ((magnitude >> self.fraction_bits) - 1).max(0);
        let number = f64::from(magnitude - (binade << self.fraction_bits)) * self.spacing(binade);
        if bits & Self::SIGN == 0 { number } else { -number }
    }
}

/// Also accepts `2.0`, up to the size at which a double stops being exact.
fn integer(value: &Value) -> Option<i128> {
    let number = value.as_number()?;
    let whole = number
        .as_f64()
        .filter(|float| float.fract() == 0.0 && float.abs() < 2_f64.powi(53));
    number.as_i128().or_else(|| whole.map(|float| float as i128))
}

fn take(bytes: &mut &[u8], size: usize) -> Option<u64> {
    let mut padded = [0; 8];
    padded[..size].copy_from_slice(bytes.split_off(..size)?);
    Some(u64::from_le_bytes(padded))
}
