//! Calls over gRPC, without generated code.

use std::time::Duration;

use prost::Message;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::Error;

/// For a connection.
const DIAL_MAX: Duration = Duration::from_secs(2);
/// Of one message, in bytes: lists of many thousand volumes.
const MESSAGE_MAX: usize = 1 << 30;

/// A server that answers calls.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub(crate) address: String,
    channel: Channel,
}

impl Server {
    /// `address`: `host:port` for gRPC.
    pub(crate) async fn dial(address: String) -> Result<Self, Error> {
        let endpoint =
            Endpoint::from_shared(format!("http://{address}")).map_err(|_| Error::Address(address.clone()))?;
        match endpoint.connect_timeout(DIAL_MAX).connect().await {
            Ok(channel) => Ok(Self { address, channel }),
            Err(source) => Err(Error::Unreachable { address, source }),
        }
    }

    /// tonic reports its own transport errors as a status too. Only those have a source.
    fn failed(&self, call: &'static str, status: &Status) -> Error {
        let (address, call, reason) = (self.address.clone(), name(call), status.message().to_owned());
        match std::error::Error::source(status) {
            Some(_) => Error::Broken { address, call, reason },
            None => Error::Refused { address, call, reason },
        }
    }

    fn silent(&self, call: &'static str, after: Duration) -> Error {
        Error::Silent {
            address: self.address.clone(),
            call: name(call),
            after,
        }
    }

    async fn client(&self, call: &'static str) -> Result<Grpc<Channel>, Error> {
        let mut client = Grpc::new(self.channel.clone()).max_decoding_message_size(MESSAGE_MAX);
        let ready = client.ready().await;
        ready.map_err(|error| self.failed(call, &Status::from_error(error.into())))?;
        Ok(client)
    }

    /// One question, one answer. `call`: `/package.Service/Method`.
    pub(crate) async fn ask<Q, A>(&self, call: &'static str, question: Q, limit: Duration) -> Result<A, Error>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut client = self.client(call).await?;
        let asking = client.unary(
            Request::new(question),
            PathAndQuery::from_static(call),
            ProstCodec::<Q, A>::default(),
        );
        match timeout(limit, asking).await {
            Ok(answer) => Ok(answer.map_err(|status| self.failed(call, &status))?.into_inner()),
            Err(_) => Err(self.silent(call, limit)),
        }
    }

    /// One question, many answers, none of which may take longer than `limit`.
    pub(crate) async fn follow<Q, A>(
        &self,
        call: &'static str,
        question: Q,
        limit: Duration,
        mut each: impl FnMut(A),
    ) -> Result<(), Error>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut client = self.client(call).await?;
        let asking = client.server_streaming(
            Request::new(question),
            PathAndQuery::from_static(call),
            ProstCodec::<Q, A>::default(),
        );
        let answers = timeout(limit, asking).await.map_err(|_| self.silent(call, limit))?;
        let mut answers: Streaming<A> = answers.map_err(|status| self.failed(call, &status))?.into_inner();
        loop {
            let next = timeout(limit, answers.message())
                .await
                .map_err(|_| self.silent(call, limit))?;
            match next.map_err(|status| self.failed(call, &status))? {
                Some(answer) => each(answer),
                None => return Ok(()),
            }
        }
    }
}

fn name(call: &'static str) -> &'static str {
    call.rsplit('/').next().unwrap_or(call)
}
