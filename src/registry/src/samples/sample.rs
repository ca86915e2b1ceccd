//! The file format, and the comparison of a response with it. Tensors are written as in Triton's HTTP API.

use serde::Deserialize;
use serde_json::Value;

use super::datatype::Datatype;
use crate::triton::Tensor;

/// Enough for the differences between CPU and GPU kernels in FP32.
const DEFAULT_TOLERANCE: f64 = 0.001;

/// One request, or the requests of one sequence.
#[derive(Debug)]
pub struct Sample {
    pub(crate) requests: Vec<Request>,
    pub(crate) is_sequence: bool,
}

/// A validated request and its expected outputs.
#[derive(Debug)]
pub(crate) struct Request {
    /// Identifies the request in messages.
    pub(crate) label: String,
    pub(crate) inputs: Vec<Tensor>,
    /// Of the first response.
    outputs: Vec<Output>,
    /// The outputs of every response of a decoupled model.
    responses: Option<Vec<Vec<Output>>>,
    tolerance: f64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: Option<String>,
    #[serde(default)]
    inputs: Vec<Input>,
    #[serde(default)]
    outputs: Vec<Output>,
    responses: Option<Vec<Vec<Output>>>,
    #[serde(default)]
    steps: Vec<Self>,
    tolerance: Option<f64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Input {
    name: String,
    datatype: String,
    shape: Vec<i64>,
    data: Value,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Output {
    name: String,
    datatype: Option<String>,
    shape: Option<Vec<i64>>,
    data: Option<Value>,
}

/// Parses a list of samples, or a single one.
///
/// # Errors
/// With the line or the sample, if the JSON is invalid or a tensor does not fit its datatype and shape.
pub fn parse(bytes: &[u8]) -> Result<Vec<Sample>, String> {
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text
        .ok_or("the file is not UTF-8; save it in that encoding")?
        .trim_start_matches('\u{feff}');
    let entries: Result<Vec<Entry>, _> = if text.trim_start().starts_with('{') {
        serde_json::from_str(text).map(|entry| vec![entry])
    } else {
        serde_json::from_str(text)
    };
    let entries = entries.map_err(|error| error.to_string())?;
    entries
        .into_iter()
        .zip(1..)
        .map(|(entry, number)| entry.validate(number))
        .collect()
}

impl Entry {
    fn validate(mut self, number: usize) -> Result<Sample, String> {
        let label = self.label("sample", number);
        let steps = std::mem::take(&mut self.steps);
        if steps.is_empty() {
            return Ok(Sample {
                requests: vec![self.into_request(label, DEFAULT_TOLERANCE)?],
                is_sequence: false,
            });
        }
        let has_request = !self.inputs.is_empty() || !self.outputs.is_empty() || self.responses.is_some();
        if has_request || steps.iter().any(|step| !step.steps.is_empty()) {
            return Err(format!(
                "{label}: with `steps`, each step has the inputs and outputs, and no steps of its own"
            ));
        }
        let requests = steps.into_iter().zip(1..).map(|(step, number)| {
            let label = format!("{label}, {}", step.label("step", number));
            step.into_request(label, self.tolerance.unwrap_or(DEFAULT_TOLERANCE))
        });
        Ok(Sample {
            requests: requests.collect::<Result<_, _>>()?,
            is_sequence: true,
        })
    }

    fn label(&self, kind: &str, number: usize) -> String {
        let name = self.name.as_ref();
        name.map_or_else(|| format!("{kind} {number}"), |name| format!("{kind} {name:?}"))
    }

    fn into_request(self, label: String, tolerance: f64) -> Result<Request, String> {
        let tolerance = self.tolerance.unwrap_or(tolerance);
        if tolerance < 0.0 {
            return Err(format!("{label}: tolerance is {tolerance}; the minimum is 0"));
        }
        if self.inputs.is_empty() {
            return Err(format!("{label}: `inputs` is empty; add at least one tensor"));
        }
        let mut inputs: Vec<Tensor> = Vec::new();
        for input in &self.inputs {
            if inputs.iter().any(|earlier| earlier.name == input.name) {
                return Err(format!("{label}: input {:?} is repeated", input.name));
            }
            inputs.push(
                input
                    .encode()
                    .map_err(|problem| format!("{label}, input {:?}: {problem}", input.name))?,
            );
        }
        for output in self.outputs.iter().chain(self.responses.iter().flatten().flatten()) {
            output
                .validate()
                .map_err(|problem| format!("{label}, output {:?}: {problem}", output.name))?;
        }
        Ok(Request {
            label,
            inputs,
            outputs: self.outputs,
            responses: self.responses,
            tolerance,
        })
    }
}

impl Sample {
    /// One request, of which any result is accepted.
    pub(crate) fn of_inputs(label: &str, inputs: Vec<Tensor>) -> Self {
        let request = Request {
            label: label.to_owned(),
            inputs,
            outputs: Vec::new(),
            responses: None,
            tolerance: DEFAULT_TOLERANCE,
        };
        Self {
            requests: vec![request],
            is_sequence: false,
        }
    }
}

impl Request {
    /// Describes the first difference between the responses and the expected outputs.
    pub(crate) fn check(&self, responses: &[Vec<Tensor>]) -> Result<(), String> {
        let check = |label: &str, outputs: &[Output], response: &[Tensor]| {
            outputs.iter().try_for_each(|output| {
                let result = output.check(response, self.tolerance);
                result.map_err(|problem| format!("{label}, output {:?}: {problem}", output.name))
            })
        };
        // A decoupled model may end with an empty response.
        let responses = Vec::from_iter(responses.iter().filter(|outputs| !outputs.is_empty()));
        check(&self.label, &self.outputs, responses.first().map_or(&[], |first| first))?;
        let Some(expected) = &self.responses else { return Ok(()) };
        if responses.len() != expected.len() {
            return Err(format!(
                "{}: {} responses, expected {}",
                self.label,
                responses.len(),
                expected.len()
            ));
        }
        let mut pairs = expected.iter().zip(responses).zip(1..);
        pairs.try_for_each(|((outputs, response), number)| {
            check(&format!("{}, response {number}", self.label), outputs, response)
        })
    }
}

impl Input {
    fn encode(&self) -> Result<Tensor, String> {
        let datatype = Datatype::named(&self.datatype)?;
        let mut bytes = Vec::new();
        for (at, value) in elements(&self.data, &self.shape)?.into_iter().enumerate() {
            let encoded = datatype.encode(value);
            bytes.extend(
                encoded.ok_or_else(|| format!("element {at} is {value}, which is not a valid {}", self.datatype))?,
            );
        }
        Ok(Tensor {
            name: self.name.clone(),
            datatype: self.datatype.clone(),
            shape: self.shape.clone(),
            bytes,
        })
    }
}

impl Output {
    fn validate(&self) -> Result<(), String> {
        if let Some(datatype) = &self.datatype {
            Datatype::named(datatype)?;
        }
        if let (Some(data), Some(shape)) = (&self.data, &self.shape) {
            elements(data, shape)?;
        }
        Ok(())
    }

    fn check(&self, response: &[Tensor], tolerance: f64) -> Result<(), String> {
        let actual = response
            .iter()
            .find(|tensor| tensor.name == self.name)
            .ok_or("missing from the response")?;
        if let Some(expected) = self.datatype.as_ref().filter(|expected| **expected != actual.datatype) {
            return Err(format!("the datatype is {}, expected {expected}", actual.datatype));
        }
        if let Some(expected) = self.shape.as_ref().filter(|expected| **expected != actual.shape) {
            return Err(format!("the shape is {:?}, expected {expected:?}", actual.shape));
        }
        let Some(data) = &self.data else { return Ok(()) };
        let (datatype, mut bytes) = (Datatype::named(&actual.datatype)?, actual.bytes.as_slice());
        for (at, expected) in elements(data, &actual.shape)?.into_iter().enumerate() {
            let found = datatype
                .decode(&mut bytes)
                .ok_or("the response is shorter than its shape")?;
            if found.is_null() {
                return Err(format!("element {at} is NaN or infinite, expected {expected}"));
            }
            if !datatype.matches(&found, expected, tolerance) {
                return Err(format!("element {at} is {found}, expected {expected}"));
            }
        }
        Ok(())
    }
}

/// The elements of flat or nested `data` in row-major order, if they fill `shape`.
fn elements<'a>(data: &'a Value, shape: &[i64]) -> Result<Vec<&'a Value>, String> {
    let count = shape
        .iter()
        .try_fold(1_usize, |count, size| count.checked_mul(usize::try_from(*size).ok()?));
    let count = count.ok_or_else(|| format!("shape {shape:?} is invalid; give the actual size of each dimension"))?;
    let (mut flat, mut pending) = (Vec::new(), vec![data]);
    while let Some(value) = pending.pop() {
        match value {
            Value::Array(items) => pending.extend(items.iter().rev()),
            _ => flat.push(value),
        }
    }
    if flat.len() != count {
        return Err(format!(
            "shape {shape:?} has {count} elements, but `data` has {}",
            flat.len()
        ));
    }
    Ok(flat)
}
