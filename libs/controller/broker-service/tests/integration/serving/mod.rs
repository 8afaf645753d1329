//! Brokers served over real sockets, on a real log; their requests are sent by hand.

mod brokers;
mod client;
#[cfg(feature = "fuzzing")]
mod cost;
mod forwarded;
mod hooks;
mod hostile;
mod in_person;
mod logins;
mod observed;
mod test_controller;
