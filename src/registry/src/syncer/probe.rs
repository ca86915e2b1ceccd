//! The requests that the syncer itself sends to a model: its samples, or zeros.
//!
//! Invariant: outside its own rollout, a model that must not run twice gets none. Nor does an ensemble that contains it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use quorate_api::inference::KnownError;

use super::context::Context;
use super::state::{ModelVersion, State};
use super::step::classify;
use crate::pbtxt;
use crate::rollout::{Cause, Failure};
use crate::samples::{Sample, synthetic};
use crate::triton::{SequenceStep, Tensor, TritonError};

/// The configurations of a served model and, if it is an ensemble, of its members at any depth.
#[derive(Debug)]
pub(super) struct Parts(pub(super) BTreeMap<ModelVersion, String>);

impl Parts {
    pub(super) async fn of(context: &Context, version: &ModelVersion) -> Option<Self> {
        let (mut pending, serving) = (vec![version.clone()], context.read(State::serving));
        let read = context.disk(move |repository| {
            let mut parts = BTreeMap::new();
            while let Some(part) = pending.pop() {
                if let Entry::Vacant(part) = parts.entry(part) {
                    let config = repository.config(part.key())?;
                    let members = pbtxt::steps(&config).map(|(member, _)| member);
                    pending.extend(members.filter_map(|member| Some(ModelVersion::new(member, *serving.get(member)?))));
                    part.insert(config);
                }
            }
            Ok(Self(parts))
        });
        read.await.ok()
    }

    /// Whether it may get a call that no client sent.
    pub(super) fn may_probe(&self) -> bool {
        let parameters = self
            .0
            .values()
            .flat_map(|config| pbtxt::values(config, &["parameters"]));
        parameters
            .filter(|entry| pbtxt::values(entry, &["key"]) == ["quorate.retry"])
            .all(|entry| pbtxt::values(entry, &["value", "string_value"]) == ["once"])
    }

    pub(super) fn is_cached(&self) -> bool {
        let mut configs = self.0.values();
        configs.any(|config| !pbtxt::values(config, &["response_cache", "enable"]).is_empty())
    }
}

pub(super) async fn samples(context: &Context, version: &ModelVersion) -> Result<Vec<Sample>, Failure> {
    let version = version.clone();
    context.disk(move |repository| repository.samples(&version)).await
}

/// A request of zeros. If the model is cached, one element is random.
pub(super) async fn zeros(context: &Context, model: &str, parts: &Parts) -> Option<Sample> {
    let inputs = context.triton.inputs(model).await.ok()?;
    let inputs = synthetic::fill(inputs, parts.is_cached().then(rand::random))?;
    Some(Sample::of_inputs("a request of zeros", inputs))
}

/// Sends a sample, and returns the responses to each of its requests. An error comes with the label of its request.
pub(super) async fn send<'a>(
    context: &Context,
    name: &str,
    sample: &'a Sample,
) -> Result<Vec<Vec<Vec<Tensor>>>, (&'a str, TritonError)> {
    let (id, mut all) = (rand::random_range(1 << 30..1 << 31), Vec::new());
    for (nth, request) in sample.requests.iter().enumerate() {
        let step = SequenceStep {
            id,
            starts: nth == 0,
            ends: nth + 1 == sample.requests.len(),
        };
        let infer = |step| context.triton.infer(name, &request.inputs, step);
        let responses = match infer(sample.is_sequence.then_some(step)).await {
            Err(error) if error.known() == Some(KnownError::SequenceRequired) => infer(Some(step)).await,
            result => result,
        };
        all.push(responses.map_err(|error| (request.label.as_str(), error))?);
    }
    Ok(all)
}

/// Sends samples, and compares their responses with the expected outputs.
pub(super) async fn check(context: &Context, name: &str, samples: &[Sample]) -> Result<(), Failure> {
    for sample in samples {
        let responses = send(context, name, sample).await.map_err(|(label, error)| {
            Failure::new(classify(Cause::Sample, &error).cause, format!("{label}: {error}"))
        })?;
        for (request, responses) in sample.requests.iter().zip(responses) {
            request
                .check(&responses)
                .map_err(|difference| Failure::new(Cause::Sample, difference))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_part_with_side_effects_forbids_probes() {
        for (member, expected) in [
            ("", true),
            (
                r#"parameters {key: "quorate.retry" value {string_value: "once"}}"#,
                true,
            ),
            (r#"parameters {key: "other" value {string_value: "never"}}"#, true),
            (
                r#"parameters: [{key: "a"}, {key: 'quorate.retry', value: {string_value: "never"}}]"#,
                false,
            ),
            (
                r#"parameters {key: "quorate.retry" value {string_value: "nevr"}}"#,
                false,
            ),
        ] {
            let parts = [("ensemble", ""), ("member", member)];
            let parts = Parts(
                parts
                    .map(|(name, config)| (ModelVersion::new(name, 1), config.to_owned()))
                    .into(),
            );
            assert_eq!(parts.may_probe(), expected, "{member}");
        }
    }
}
