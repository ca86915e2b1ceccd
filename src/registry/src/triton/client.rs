//! The calls, each with a timeout.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::time::Duration;

use http::uri::PathAndQuery;
use prost::Message;
use quorate_api::inference::{KnownError, Outcomes};
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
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

/// The place of a request in a sequence.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SequenceStep {
    pub(crate) id: i64,
    pub(crate) starts: bool,
    pub(crate) ends: bool,
}

/// Inference requests since a version was loaded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Statistics {
    pub(crate) requests: Outcomes,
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

    /// Sends one request, and returns the outputs of each response. A first inference can take as long as a load, because
    /// some backends compile then.
    ///
    /// Only a decoupled model gets a stream, in which Triton fails the requests of a model with a response cache.
    pub(crate) async fn infer(
        &self,
        model: &str,
        inputs: &[Tensor],
        step: Option<SequenceStep>,
    ) -> Result<Vec<Vec<Tensor>>, TritonError> {
        let request = || Request::new(infer_request(model, inputs, step));
        let call = Box::pin(async {
            let (path, codec) = (PathAndQuery::from_static(INFER), ProstCodec::default());
            match self.client().await?.unary(request(), path, codec).await {
                Err(status) if status.code() == Code::Unimplemented => Box::pin(self.stream(request())).await,
                response => Ok(vec![outputs(response?.into_inner())]),
            }
        });
        within(self.load_timeout, call).await
    }

    async fn stream(&self, request: Request<ModelInferRequest>) -> Result<Vec<Vec<Tensor>>, Status> {
        let codec = ProstCodec::<ModelInferRequest, ModelStreamInferResponse>::default();
        let (mut client, path) = (self.client().await?, PathAndQuery::from_static(STREAM));
        let mut stream = client.server_streaming(request, path, codec).await?.into_inner();
        let (mut responses, mut bytes) = (Vec::new(), 0);
        while let Some(message) = stream.message().await? {
            bytes += message.encoded_len() + size_of::<Tensor>();
            if bytes > RESPONSE_BYTES_MAX {
                return Err(Status::out_of_range(format!(
                    "the responses exceed {RESPONSE_BYTES_MAX} bytes"
                )));
            } else if !message.error_message.is_empty() {
                return Err(Status::unknown(message.error_message));
            }
            responses.push(outputs(message.infer_response.unwrap_or_default()));
        }
        Ok(responses)
    }

    /// The inputs of a loaded model, without content. A variable dimension is -1.
    pub(crate) async fn inputs(&self, model: &str) -> Result<Vec<Tensor>, TritonError> {
        let request = ModelMetadataRequest { name: model.to_owned() };
        let response: ModelMetadataResponse = self.call(METADATA, request, CALL_TIMEOUT).await?;
        Ok(response
            .inputs
            .into_iter()
            .map(|input| Tensor::of(input, Vec::new()))
            .collect())
    }

    /// The counters of every loaded model.
    pub(crate) async fn statistics(&self) -> Result<BTreeMap<String, Statistics>, TritonError> {
        let response: ModelStatisticsResponse = self.call(STATISTICS, Empty {}, CALL_TIMEOUT).await?;
        let models = response.model_stats.into_iter().map(|model| {
            let stats = model.inference_stats.unwrap_or_default();
            let (failed, succeeded) = (stats.fail.unwrap_or_default(), stats.success.unwrap_or_default());
            let requests = Outcomes {
                calls: failed.count + succeeded.count,
                failed: failed.count,
                ..Outcomes::default()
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
        let (path, codec) = (PathAndQuery::from_static(method), ProstCodec::<Q, R>::default());
        let call = Box::pin(async { self.client().await?.unary(Request::new(request), path, codec).await });
        Ok(within(limit, call).await?.into_inner())
    }

    async fn client(&self) -> Result<Grpc<Channel>, Status> {
        let mut client = Grpc::new(self.channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX);
        client.ready().await.map_err(|error| Status::from_error(error.into()))?;
        Ok(client)
    }
}

impl TritonError {
    /// Which of Triton's own errors it is.
    pub(crate) fn known(&self) -> Option<KnownError> {
        match self {
            Self::Refused(message) => KnownError::of(message),
            Self::Connection(_) | Self::Timeout(_) => None,
        }
    }
}

impl Tensor {
    fn of(InferTensor { name, datatype, shape }: InferTensor, bytes: Vec<u8>) -> Self {
        Self {
            name,
            datatype,
            shape,
            bytes,
        }
    }
}

fn outputs(response: ModelInferResponse) -> Vec<Tensor> {
    let outputs = response.outputs.into_iter().zip(response.raw_output_contents);
    outputs.map(|(output, bytes)| Tensor::of(output, bytes)).collect()
}

async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, TritonError> {
    match timeout(limit, call).await {
        Ok(Ok(response)) => Ok(response),
        // A model can return any status code, but only a status made by the transport has a source.
        Ok(Err(status)) if status.source().is_some() => Err(TritonError::Connection(status.message().to_owned())),
        Ok(Err(status)) => Err(TritonError::Refused(status.message().to_owned())),
        Err(_) => Err(TritonError::Timeout(limit)),
    }
}

fn infer_request(model: &str, inputs: &[Tensor], step: Option<SequenceStep>) -> ModelInferRequest {
    let mut request = ModelInferRequest {
        model_name: model.to_owned(),
        ..Default::default()
    };
    if let Some(step) = step {
        let parameters = [
            ("sequence_id", None, Some(step.id)),
            ("sequence_start", Some(step.starts), None),
            ("sequence_end", Some(step.ends), None),
        ];
        request.parameters = parameters
            .map(|(key, bool_param, int64_param)| {
                (
                    key.to_owned(),
                    InferParameter {
                        bool_param,
                        int64_param,
                    },
                )
            })
            .into();
    }
    for input in inputs.iter().cloned() {
        request.inputs.push(InferTensor {
            name: input.name,
            datatype: input.datatype,
            shape: input.shape,
        });
        request.raw_input_contents.push(input.bytes);
    }
    request
}
