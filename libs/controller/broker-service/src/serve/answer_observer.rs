//! Lets the program around a controller see which requests of clients succeed.

use kafka_wire::server::{ListenerRefusal, Request, RequestCaller, Response};

/// Is notified of every answer and refusal that a client gets. Requests that brokers and controllers send for
/// themselves are left out. It is called before the response is sent, so it must be cheap.
pub trait AnswerObserver: Send + Sync {
    /// A client gets this response. If a broker has forwarded the request, `client` is the original one.
    fn note_answer(&self, client: &RequestCaller, request: &Request, version: i16, response: &Response);

    /// A client is turned away without a response to its request.
    fn note_refusal(&self, refusal: ListenerRefusal);
}
