//! The calls, each with a timeout.

use std::error::Error as _;
use std::time::Duration;

use http::uri::PathAndQuery;
use prost::Message;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use super::index::{Index, summarize};
use super::messages::{
    Empty, InferTensor, ModelInferRequest, ModelInferResponse, ModelStatisticsRequest, ModelStatisticsResponse,
    RepositoryIndexResponse, RepositoryModelRequest,
};

const INDEX: &str = "/inference.GRPCInferenceService/RepositoryIndex";
const LOAD: &str = "/inference.GRPCInferenceService/RepositoryModelLoad";
const UNLOAD: &str = "/inference.GRPCInferenceService/RepositoryModelUnload";
const INFER: &str = "/inference.GRPCInferenceService/ModelInfer";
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
pub(crate) struct Counts {
    pub(crate) total: u64,
    pub(crate) failed: u64,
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
        let response: ModelInferResponse = self.call(INFER, request, self.load_timeout).await?;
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

    /// The counters of the model's loaded version. Refused if none is loaded.
    pub(crate) async fn counts(&self, model: &str) -> Result<Counts, TritonError> {
        let request = ModelStatisticsRequest { name: model.to_owned() };
        let response: ModelStatisticsResponse = self.call(STATISTICS, request, CALL_TIMEOUT).await?;
        let mut counts = Counts::default();
        for statistics in response
            .model_stats
            .into_iter()
            .filter_map(|model| model.inference_stats)
        {
            let failed = statistics.fail.unwrap_or_default().count;
            counts.failed += failed;
            counts.total += failed + statistics.success.unwrap_or_default().count;
        }
        Ok(counts)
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
