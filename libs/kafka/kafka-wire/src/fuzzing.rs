//! Entry points for the fuzzers of the crate `fuzz`. Each feeds bytes to private decoders as a connection would, and drops the
//! result. They are not part of this crate's interface.

pub use crate::client::fuzzing::read_response;
pub use crate::client::sasl::fuzzing::{answer_scram_server, log_in_with_plain};
pub use crate::kerberos::fuzzing::CapturedLogin;
pub use crate::server::fuzzing::{decode_request, map_certificate, relay_connection, serve_connection};
