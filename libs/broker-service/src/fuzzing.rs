//! Entry points for the fuzzers of the crate `fuzz`. Each feeds bytes to private decoders as a connection would, and drops the
//! result. They are not part of this crate's interface.

pub use crate::channel::fuzzing::read_response;
pub use crate::channel::sasl::fuzzing::{answer_scram_server, log_in_with_plain};
pub use crate::kerberos::fuzzing::CapturedLogin;
pub use crate::wire::fuzzing::{decode_request, map_certificate, relay_connection, serve_connection};
