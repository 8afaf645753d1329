//! Registration requests from brokers, and the rules by which they are judged.

mod refusal;
mod request;
mod rules;

pub use refusal::{RegistrationRefusal, ResponseError};
pub use request::RegistrationRequest;
pub(crate) use rules::check_registration;
