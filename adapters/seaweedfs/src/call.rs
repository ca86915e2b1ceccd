//! Calls over gRPC, without generated code.

use std::time::Duration;

use prost::Message;
use quorate_model::seaweedfs::Topology;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::Error;
use crate::address::{grpc_address, with_grpc};
use crate::pool::Pool;

/// The maximum message size in bytes. A topology can list many thousands of volumes.
const MESSAGE_MAX: usize = 1 << 30;

/// A gRPC connection to one server.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub(crate) address: String,
    channel: Channel,
    pool: Pool,
    /// Calls fail immediately while the volume server with this name is marked as hung.
    name: Option<String>,
}

impl Server {
    /// Connects to the gRPC `host:port`, or reuses the pool's connection.
    pub(crate) async fn connect(pool: &Pool, address: String) -> Result<Self, Error> {
        Ok(Self {
            channel: pool.channel(&address).await?,
            address,
            pool: pool.clone(),
            name: None,
        })
    }

    /// Connects to a volume server, by its `host:port` in the topology.
    pub(crate) async fn connect_listed(pool: &Pool, topology: &Topology, address: &str) -> Result<Self, Error> {
        Self::connect(pool, grpc_address(&with_grpc(topology, address))?).await
    }

    /// Makes calls fail while this server is marked as hung. `name` is its address in the topology.
    pub(crate) fn with_topology_name(self, name: &str) -> Self {
        Self {
            name: Some(name.to_owned()),
            ..self
        }
    }

    /// Waits for the next reply of a call, for at most `limit`.
    async fn await_reply<T>(
        &self,
        call: &'static str,
        limit: Duration,
        reply: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let limited = async { timeout(limit, reply).await.map_err(|_| self.timed_out(call, limit)) };
        // Boxed, or each layer would double the size of every repair's future.
        self.pool.abort_if_hung(self.name.as_deref(), Box::pin(limited)).await
    }

    /// tonic reports its own transport errors as a status too. Only those have a source.
    fn error_from_status(&self, call: &'static str, status: &Status) -> Error {
        let (address, call, reason) = (self.address.clone(), name(call), status.message().to_owned());
        match std::error::Error::source(status) {
            Some(_) => {
                self.pool.record_wait(&address, Some(Duration::MAX));
                Error::Broken { address, call, reason }
            }
            None => Error::Refused { address, call, reason },
        }
    }

    fn timed_out(&self, call: &'static str, after: Duration) -> Error {
        self.pool.record_wait(&self.address, Some(after));
        Error::Timeout {
            address: self.address.clone(),
            call: name(call),
            after,
        }
    }

    /// Checks a reply that reports its error in a field. An empty field means success.
    pub(crate) fn check_reply(&self, call: &'static str, error: String) -> Result<(), Error> {
        if error.is_empty() {
            return Ok(());
        }
        Err(Error::Refused {
            address: self.address.clone(),
            call: name(call),
            reason: error,
        })
    }

    async fn client(&self) -> Result<Grpc<Channel>, Status> {
        let mut client = Grpc::new(self.channel.clone()).max_decoding_message_size(MESSAGE_MAX);
        client.ready().await.map_err(|error| Status::from_error(error.into()))?;
        Ok(client)
    }

    /// A unary call. `call`: `/package.Service/Method`.
    pub(crate) async fn unary<Q, A>(&self, call: &'static str, request: Q, limit: Duration) -> Result<A, Error>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let (path, codec) = (PathAndQuery::from_static(call), ProstCodec::<Q, A>::default());
        let calling = async { self.client().await?.unary(Request::new(request), path, codec).await };
        let reply = self.await_reply(call, limit, calling).await?;
        self.pool.record_wait(&self.address, None);
        Ok(reply
            .map_err(|status| self.error_from_status(call, &status))?
            .into_inner())
    }

    /// A server-streaming call. `limit` applies to each reply.
    pub(crate) async fn streaming<Q, A>(
        &self,
        call: &'static str,
        request: Q,
        limit: Duration,
        mut each: impl FnMut(A),
    ) -> Result<(), Error>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let (path, codec) = (PathAndQuery::from_static(call), ProstCodec::<Q, A>::default());
        let calling = async {
            self.client()
                .await?
                .server_streaming(Request::new(request), path, codec)
                .await
        };
        let replies = self.await_reply(call, limit, calling).await?;
        let mut replies: Streaming<A> = replies
            .map_err(|status| self.error_from_status(call, &status))?
            .into_inner();
        loop {
            let next = self.await_reply(call, limit, replies.message()).await?;
            match next.map_err(|status| self.error_from_status(call, &status))? {
                Some(reply) => each(reply),
                None => return Ok(()),
            }
        }
    }
}

fn name(call: &'static str) -> &'static str {
    call.rsplit('/').next().unwrap_or(call)
}
