//! TLS over real sockets, at the controllers' listener and at a relay.

#![cfg(test)]
#![cfg(feature = "tls")]

mod certificates;
mod tls_listener;
mod tls_relay;
