//! Forwards one call to a pod, and retries it where that is safe.
//!
//! A call that has not run is always retried. A stateless one is retried once if its pod declined it, was already
//! failing calls, or was ejected for not responding. It is never retried after the pod closed the connection: the call
//! may have crashed Triton. A unary response is buffered too, so the client sees only one attempt.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::header::{CONNECTION, EXPECT, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, Request, Response, Version};
use hyper::body::Incoming;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::time::sleep;

use crate::answer::ResponseClass;
use crate::body::Payload;
use crate::call::{Call, Kind, Protocol};
use crate::error::Error;
use crate::judge::Opinion;
use crate::metrics::Labels;
use crate::route::{InferenceRouter, PodAssignment};
use crate::stream::ResponseStream;
use crate::table::{Affinity, NoPodReason};
use crate::upstream::Failure;

/// The longest wait for a drained pod: two loads at the syncer's default timeout.
const DRAIN_WAIT: Duration = Duration::from_mins(20);
/// The longest wait of a call that runs no model. It covers the first probes of a new router.
const READ_WAIT: Duration = Duration::from_secs(2);
/// Before a pod that failed a call is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// One client connection.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) router: Arc<InferenceRouter>,
    pub(crate) protocol: Protocol,
    pub(crate) calls_max: usize,
    pub(crate) affinity: Arc<Mutex<Affinity>>,
}

/// One call. Dropping it records its metrics, also when the client gives up.
struct ForwardedCall<'a> {
    client: &'a Client,
    call: Call,
    begun: Moment,
    /// Since when it has been without a pod, not counting drains.
    waiting_since: Moment,
    tried: Vec<SocketAddr>,
    /// The pod whose error the next attempt confirms or refutes.
    failed_at: Option<SocketAddr>,
    labels: Labels,
    is_error: bool,
}

/// What follows a response.
enum Next {
    Respond,
    /// Use the call's one retry.
    Repeat,
    /// Try another pod, because the call has not run.
    Redirect,
}

impl Client {
    pub(crate) async fn forward(&self, request: Request<Incoming>) -> Result<Response<Payload>, Error> {
        let (mut parts, body) = request.into_parts();
        let mut call = Call::of_path(self.protocol, parts.uri.path());
        let Some(_slot) = self.router.calls.try_acquire(self.calls_max) else {
            drop(ForwardedCall::new(self, call));
            return Err(Error::Overloaded);
        };
        let body = match (self.protocol, call.kind) {
            (Protocol::Grpc, Kind::Stream) => Payload::first_message(body).await,
            // An unknown method may be a stream.
            (Protocol::Grpc, Kind::Other) => Ok(Payload::streamed(body)),
            _ => self.router.budget.read(body, self.protocol).await,
        };
        let body = body.map_err(|_| Error::IncompleteRequest)?;
        call.read_body(self.protocol, &parts.headers, &body.head, body.rest.is_none());
        if self.protocol != Protocol::Grpc {
            parts.version = Version::HTTP_11;
            remove_hop_headers(&mut parts.headers);
        }
        let mut forwarded_call = ForwardedCall::new(self, call);
        let result = forwarded_call.run(&parts, body).await;
        forwarded_call.is_error |= result.is_err();
        result
    }

    fn affinity(&self) -> MutexGuard<'_, Affinity> {
        self.affinity.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<'a> ForwardedCall<'a> {
    fn new(client: &'a Client, call: Call) -> Self {
        let is_known = |model: &Arc<str>| client.router.table().pods.values().any(|pod| pod.has_model(model));
        let labels = Labels {
            model: call.model.clone().filter(is_known).unwrap_or_default(),
            pod: Arc::default(),
        };
        let begun = Clock.now();
        Self {
            client,
            call,
            begun,
            waiting_since: begun,
            tried: Vec::new(),
            failed_at: None,
            labels,
            is_error: true,
        }
    }

    async fn run(&mut self, parts: &Parts, mut body: Payload) -> Result<Response<Payload>, Error> {
        let (is_buffered, is_read) = (body.rest.is_none(), self.call.kind == Kind::Read);
        let mut has_retry = is_buffered && (is_read || (self.call.kind == Kind::Infer && self.call.sequence.is_none()));
        loop {
            let assignment = self.wait_for_pod().await?;
            let may_repeat = has_retry && assignment.policy.may_repeat;
            let result = tokio::select! {
                biased;
                result = self.attempt(&assignment, parts, &mut body) => result,
                () = assignment.hung(), if may_repeat => Err(Failure::Hung),
            };
            let may_have_run = match result {
                Ok(response) => {
                    let answer = ResponseClass::of(self.client.protocol, &response, assignment.policy);
                    match self.next_step(&assignment, &answer, is_buffered, has_retry) {
                        Next::Respond => return self.respond(response, assignment, &answer),
                        Next::Repeat => true,
                        Next::Redirect => false,
                    }
                }
                Err(Failure::NotSent) if is_buffered || body.rest.is_some() => false,
                Err(Failure::Hung) => true,
                Err(_) if (has_retry && is_read) || (may_repeat && assignment.upstream.is_ejected()) => true,
                Err(_) => return Err(assignment.connection_lost_error()),
            };
            if may_have_run {
                (has_retry, self.waiting_since) = (false, Clock.now());
            }
            self.give_up_on(assignment).await?;
        }
    }

    fn respond(
        &mut self,
        response: Response<Payload>,
        assignment: PodAssignment,
        answer: &ResponseClass,
    ) -> Result<Response<Payload>, Error> {
        self.is_error = answer.is_error();
        if *answer == ResponseClass::CachedFailure {
            return Err(Error::CachedFailure);
        }
        let (parts, body) = response.into_parts();
        if body.rest.is_none() {
            return Ok(Response::from_parts(parts, body));
        }
        let stream = ResponseStream::new(self.client, assignment, &self.call, &self.labels, &parts.headers);
        Ok(Response::from_parts(
            parts,
            stream.forward(body, self.is_open_stream(answer)),
        ))
    }

    /// Whether the call's outcome is still to come.
    fn is_open_stream(&self, answer: &ResponseClass) -> bool {
        self.call.kind == Kind::Stream && *answer == ResponseClass::Served
    }

    async fn wait_for_pod(&mut self) -> Result<PodAssignment, Error> {
        let router = &self.client.router;
        loop {
            let changed = router.changed.notified();
            let result = router.assignment(&self.call, &mut self.client.affinity(), &self.tried);
            self.is_error = result.is_err();
            self.labels.pod = result
                .as_ref()
                .map(|assignment| Arc::clone(&assignment.pod))
                .unwrap_or_default();
            match result {
                Ok(assignment) => return Ok(assignment),
                Err(NoPodReason::SequenceLost) => return Err(Error::SequenceLost),
                Err(NoPodReason::Draining) if Clock.now().since(self.begun) < DRAIN_WAIT => {
                    self.waiting_since = Clock.now();
                }
                Err(NoPodReason::Draining | NoPodReason::NoPod) => self.check_deadline()?,
            }
            changed.await;
        }
    }

    fn check_deadline(&self) -> Result<(), Error> {
        let limit = if self.call.is_inference() {
            Duration::from_millis(self.client.router.config.wait_ms)
        } else {
            READ_WAIT
        };
        (Clock.now().since(self.waiting_since) < limit)
            .then_some(())
            .ok_or(Error::NoServer)
    }

    async fn attempt(
        &self,
        assignment: &PodAssignment,
        parts: &Parts,
        body: &mut Payload,
    ) -> Result<Response<Payload>, Failure> {
        let protocol = self.client.protocol;
        let mut connection = assignment
            .upstream
            .connect(protocol)
            .await
            .map_err(|_| Failure::NotSent)?;
        let response = connection
            .send(Request::from_parts(parts.clone(), body.for_attempt()))
            .await?;
        let (mut parts, body) = response.into_parts();
        let body = match (protocol, self.call.kind) {
            (_, Kind::Stream) | (Protocol::Grpc, Kind::Other) if parts.status.is_success() => Payload::streamed(body),
            _ => assignment
                .router
                .budget
                .read(body, protocol)
                .await
                .map_err(|_| Failure::NoAnswer)?,
        };
        if protocol != Protocol::Grpc {
            remove_hop_headers(&mut parts.headers);
        }
        if protocol == Protocol::Http && body.rest.is_none() {
            assignment.upstream.give_back(connection);
        }
        Ok(Response::from_parts(parts, body))
    }

    /// Counts a response, and decides whether the client gets it.
    fn next_step(
        &mut self,
        assignment: &PodAssignment,
        answer: &ResponseClass,
        is_buffered: bool,
        has_retry: bool,
    ) -> Next {
        if self.is_open_stream(answer) {
            return Next::Respond;
        }
        let (router, address, policy) = (&assignment.router, assignment.address, assignment.policy);
        let mut failures = self.client.affinity().failures;
        // A model can return any status itself, after its side effects. One that the pod does not list has not run.
        let is_safe = policy.may_repeat || self.call.kind == Kind::Read;
        let asks_peer = has_retry
            && is_safe
            && matches!(answer, ResponseClass::Failed | ResponseClass::Rejected)
            && router
                .table()
                .wants_second_opinion(address, assignment.attempt_id, failures)
            && self.has_alternative(address);
        let opinion = match self.failed_at.take() {
            _ if asks_peer => Opinion::First,
            first => first.map_or(Opinion::Only, Opinion::Second),
        };
        let was_dead = assignment.record(&self.call, answer, opinion, &mut failures);
        self.client.affinity().failures = failures;
        let has_not_run = is_buffered && (is_safe || !policy.has_steps);
        let is_declined = match answer {
            ResponseClass::Served | ResponseClass::Malformed => false,
            ResponseClass::Failed | ResponseClass::Rejected => {
                self.failed_at = asks_peer.then_some(address);
                asks_peer
            }
            ResponseClass::UnknownSequence => {
                router.table().forget_sequence(&self.call);
                let goes_on = has_not_run && self.has_alternative(address);
                return if goes_on { Next::Redirect } else { Next::Respond };
            }
            // An open sequence cannot continue elsewhere.
            ResponseClass::Stopping if has_not_run && self.call.sequence.is_none_or(|it| it.starts) => {
                return Next::Redirect;
            }
            ResponseClass::NotFound if has_not_run && self.may_be_stopping(assignment) => return Next::Redirect,
            ResponseClass::NotFound => is_safe || self.labels.model.is_empty(),
            ResponseClass::Stopping | ResponseClass::Unavailable | ResponseClass::CachedFailure => is_safe,
            ResponseClass::DeadWorker(_) => is_safe && was_dead,
        };
        if has_retry && is_declined && self.has_alternative(address) {
            Next::Repeat
        } else {
            Next::Respond
        }
    }

    /// Before 24.04, a Triton that stops unloads its models while it still takes calls. Its next probe shows that.
    fn may_be_stopping(&self, assignment: &PodAssignment) -> bool {
        assignment.policy.has_one_status
            && self.call.is_inference()
            && self.call.sequence.is_none_or(|it| it.starts)
            && Clock.now().since(self.waiting_since) < READ_WAIT
    }

    /// Whether there is a pod that the call has not tried.
    fn has_alternative(&self, address: SocketAddr) -> bool {
        let (affinity, tried) = (*self.client.affinity(), [self.tried.as_slice(), &[address]].concat());
        let choice = self.client.router.table().choose(&self.call, affinity, &tried);
        !choice.is_ok_and(|choice| tried.contains(&choice.address))
    }

    async fn give_up_on(&mut self, assignment: PodAssignment) -> Result<(), Error> {
        if self.call.is_inference() {
            assignment.router.metrics.retried(&self.labels);
        }
        if !self.tried.contains(&assignment.address) {
            self.tried.push(assignment.address);
            return Ok(());
        }
        drop(assignment);
        sleep(RETRY_PAUSE).await;
        self.check_deadline()
    }
}

impl Drop for ForwardedCall<'_> {
    fn drop(&mut self) {
        if self.call.is_inference() {
            self.client
                .router
                .metrics
                .finished(&self.labels, Clock.now().since(self.begun), self.is_error);
        }
    }
}

fn remove_hop_headers(headers: &mut HeaderMap) {
    for name in [CONNECTION, EXPECT, TRANSFER_ENCODING, UPGRADE] {
        headers.remove(name);
    }
}
