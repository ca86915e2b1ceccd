//! The calls, each with a timeout.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::time::Duration;

use http::uri::PathAndQuery;
use prost::Message;
use quorate_api::inference::Counts;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use super::index::{Index, summarize};
use super::messages::{
    Empty, InferParameter, InferTensor, ModelInferRequest, ModelInferResponse, ModelMetadataRequest,
    ModelMetadataResponse, ModelStatisticsResponse, ModelStreamInferResponse, RepositoryIndexResponse,
    RepositoryModelRequest,
};

const INDEX: &str = "/inference.GRPCInferenceService/RepositoryIndex";
const LOAD: &str = "/inference.GRPCInferenceService/RepositoryModelLoad";
const UNLOAD: &str = "/inference.GRPCInferenceService/RepositoryModelUnload";
const INFER: &str = "/inference.GRPCInferenceService/ModelInfer";
const STREAM: &str = "/inference.GRPCInferenceService/ModelStreamInfer";
const METADATA: &str = "/inference.GRPCInferenceService/ModelMetadata";
const STATISTICS: &str = "/inference.GRPCInferenceService/ModelStatistics";

/// For calls that run no model code.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Bounds the outputs of a sample request.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// One Triton server. Connects on first use, and again after a failure.
#[derive(Debug)]
pub(crate) struct Triton {
    channel: Channel,
    load_timeout: Duration,
}

/// A failed call.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TritonError {
    #[error("the gRPC connection failed ({0}); see Triton's log")]
    Connection(String),
    #[error("Triton did not respond within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("{0}")]
    Refused(String),
}

/// A tensor in Triton's binary encoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tensor {
    pub(crate) name: String,
    pub(crate) datatype: String,
    pub(crate) shape: Vec<i64>,
    pub(crate) bytes: Vec<u8>,
}

/// Inference requests since a version was loaded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Statistics {
    pub(crate) requests: Counts,
    /// The total duration of the failed ones.
    pub(crate) failed_for: Duration,
    /// The batches that the model has run.
    pub(crate) executions: u64,
}

impl Triton {
    pub(crate) fn new(address: &str, load_timeout: Duration) -> Result<Self, tonic::transport::Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
        Ok(Self {
            channel: endpoint.connect_timeout(CALL_TIMEOUT).connect_lazy(),
            load_timeout,
        })
    }

    pub(crate) async fn index(&self) -> Result<Index, TritonError> {
        let response: RepositoryIndexResponse = self.call(INDEX, Empty {}, CALL_TIMEOUT).await?;
        Ok(summarize(response.models))
    }

    /// Loads the version that the model's configuration selects. A loaded version serves until this succeeds.
    pub(crate) async fn load(&self, model: &str) -> Result<(), TritonError> {
        let request = RepositoryModelRequest {
            model_name: model.to_owned(),
        };
        self.call(LOAD, request, self.load_timeout).await.map(|Empty {}| ())
    }

    /// Starts to unload a model. The index shows when its memory is free.
    pub(crate) async fn unload(&self, model: &str) -> Result<(), TritonError> {
        let request = RepositoryModelRequest {
            model_name: model.to_owned(),
        };
        self.call(UNLOAD, request, CALL_TIMEOUT).await.map(|Empty {}| ())
    }

    /// Returns all outputs. A first inference can take as long as a load, because some backends compile then.
    pub(crate) async fn infer(&self, model: &str, inputs: Vec<Tensor>) -> Result<Vec<Tensor>, TritonError> {
        let response: ModelInferResponse = self
            .call(INFER, infer_request(model, inputs), self.load_timeout)
            .await?;
        let outputs = response.outputs.into_iter().zip(response.raw_output_contents);
        Ok(outputs
            .map(|(output, bytes)| Tensor {
                name: output.name,
                datatype: output.datatype,
                shape: output.shape,
                bytes,
            })
            .collect())
    }

    /// The inputs of a loaded model, without content. A variable dimension is -1.
    pub(crate) async fn inputs(&self, model: &str) -> Result<Vec<Tensor>, TritonError> {
        let request = ModelMetadataRequest { name: model.to_owned() };
        let response: ModelMetadataResponse = self.call(METADATA, request, CALL_TIMEOUT).await?;
        let inputs = response
            .inputs
            .into_iter()
            .map(|InferTensor { name, datatype, shape }| Tensor {
                name,
                datatype,
                shape,
                bytes: Vec::new(),
            });
        Ok(inputs.collect())
    }

    /// Sends a sequence of one step on a stream, which every kind of model accepts. Returns Triton's error, which is empty on success.
    pub(crate) async fn probe(&self, model: &str, inputs: Vec<Tensor>, sequence: i64) -> Option<String> {
        let flag = || InferParameter {
            bool_param: Some(true),
            int64_param: None,
        };
        let id = InferParameter {
            bool_param: None,
            int64_param: Some(sequence),
        };
        let parameters = [
            ("sequence_id", id),
            ("sequence_start", flag()),
            ("sequence_end", flag()),
        ];
        let request = ModelInferRequest {
            parameters: parameters.map(|(key, value)| (key.to_owned(), value)).into(),
            ..infer_request(model, inputs)
        };
        let response: ModelStreamInferResponse = self.call(STREAM, request, self.load_timeout).await.ok()?;
        Some(response.error_message)
    }

    /// The counters of every loaded model.
    pub(crate) async fn statistics(&self) -> Result<BTreeMap<String, Statistics>, TritonError> {
        let response: ModelStatisticsResponse = self.call(STATISTICS, Empty {}, CALL_TIMEOUT).await?;
        let models = response.model_stats.into_iter().map(|model| {
            let stats = model.inference_stats.unwrap_or_default();
            let (failed, succeeded) = (stats.fail.unwrap_or_default(), stats.success.unwrap_or_default());
            let requests = Counts {
                total: failed.count + succeeded.count,
                failed: failed.count,
            };
            (
                model.name,
                Statistics {
                    requests,
                    failed_for: Duration::from_nanos(failed.ns),
                    executions: model.execution_count,
                },
            )
        });
        Ok(models.collect())
    }

    async fn call<Q, R>(&self, method: &'static str, request: Q, limit: Duration) -> Result<R, TritonError>
    where
        Q: Message + 'static,
        R: Message + Default + 'static,
    {
        let mut client = Grpc::new(self.channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX);
        let (path, codec) = (PathAndQuery::from_static(method), ProstCodec::<Q, R>::default());
        let call = Box::pin(async {
            client.ready().await.map_err(|error| Status::from_error(error.into()))?;
            client.unary(Request::new(request), path, codec).await
        });
        match timeout(limit, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            // A model can return any status code, but only a status made by the transport has a source.
            Ok(Err(status)) if status.source().is_some() => Err(TritonError::Connection(status.message().to_owned())),
            Ok(Err(status)) => Err(TritonError::Refused(status.message().to_owned())),
            Err(_) => Err(TritonError::Timeout(limit)),
        }
    }
}

fn infer_request(model: &str, inputs: Vec<Tensor>) -> ModelInferRequest {
    let mut request = ModelInferRequest {
        model_name: model.to_owned(),
        ..Default::default()
    };
    for input in inputs {
        request.inputs.push(InferTensor {
            name: input.name,
            datatype: input.datatype,
            shape: input.shape,
        });
        request.raw_input_contents.push(input.bytes);
    }
    request
}
