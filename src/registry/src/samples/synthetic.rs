//! Inputs for a probe of a model that has no samples.

use serde_json::{Value, json};

use super::datatype::Datatype;
use crate::triton::Tensor;

const BYTES_MAX: usize = 32 << 20;

/// Fills a model's inputs with zeros. A `salt` goes into one element, so that the response cache does not know the request.
pub(crate) fn fill(mut inputs: Vec<Tensor>, mut salt: Option<u16>) -> Option<Vec<Tensor>> {
    // An integer is often an index, so another type gets the salt if there is one.
    inputs.sort_by_key(|input| (input.datatype == "BOOL", input.datatype.contains("INT")));
    for input in &mut inputs {
        let datatype = Datatype::named(&input.datatype).ok()?;
        input.shape.iter_mut().for_each(|size| *size = (*size).max(1));
        let count = input
            .shape
            .iter()
            .try_fold(1_usize, |count, size| count.checked_mul(usize::try_from(*size).ok()?))?;
        let zero = datatype.encode(&element(datatype, 0))?;
        count.checked_mul(zero.len()).filter(|bytes| *bytes <= BYTES_MAX)?;
        input.bytes = zero.repeat(count - 1);
        input
            .bytes
            .extend(datatype.encode(&element(datatype, salt.take().unwrap_or_default()))?);
    }
    Some(inputs)
}

fn element(datatype: Datatype, salt: u16) -> Value {
    match datatype {
        Datatype::Bool => json!(salt % 2 == 1),
        Datatype::Unsigned(1) | Datatype::Signed(1) => json!(salt % 128),
        Datatype::Unsigned(_) | Datatype::Signed(_) => json!(salt / 2),
        Datatype::Half(_) | Datatype::Single | Datatype::Double => json!(f64::from(salt) / 65_537.0),
        Datatype::Bytes => json!(format!("probe {salt}")),
    }
}
