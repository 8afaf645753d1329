//! How brokers are started, through the public API.

#![cfg(test)]

mod shapes;
mod start_script;
