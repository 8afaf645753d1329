//! Brokers served over real sockets, on a real log; their requests are sent by hand.

// Everything here is test code, helpers included; the attribute tells the lints so.
#[cfg(test)]
mod brokers;
#[cfg(test)]
mod client;
#[cfg(test)]
#[cfg(feature = "fuzzing")]
mod cost;
#[cfg(test)]
mod forwarded;
#[cfg(test)]
mod hostile;
#[cfg(test)]
mod in_person;
#[cfg(test)]
mod logins;
#[cfg(test)]
mod observed;
#[cfg(test)]
mod test_controller;
