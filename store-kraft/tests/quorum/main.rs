//! Several controllers, each with its two logs, over TCP on the loopback interface.

#![cfg(test)]

mod busy;
mod contract;
mod election;
mod failed;
mod gap;
mod hostile;
mod membership;
mod proxy;
mod quorum;
#[cfg(feature = "tls")]
mod tls;
mod wrong_messages;
