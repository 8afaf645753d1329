//! Several controllers, each with its two logs, over TCP on the loopback interface.

mod busy;
mod contract;
mod election;
mod failed;
mod gap;
mod harness;
mod hostile;
mod map;
mod membership;
mod proxy;
#[cfg(feature = "tls")]
mod tls;
mod wrong_messages;
