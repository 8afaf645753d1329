//! TLS and SASL over real sockets: brokers that connect to a listener, and connections to brokers. The brokers are
//! simulated.

// Everything here is test code, helpers included; the attribute tells the lints so.
#[cfg(test)]
mod broker;
#[cfg(test)]
#[cfg(feature = "tls")]
mod certificates;
#[cfg(test)]
mod sasl;
#[cfg(test)]
#[cfg(feature = "tls")]
mod tls_channel;
#[cfg(test)]
#[cfg(feature = "tls")]
mod tls_listener;
#[cfg(test)]
#[cfg(feature = "tls")]
mod tls_relay;
