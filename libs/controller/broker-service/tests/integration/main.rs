//! The listener for brokers and the channel to them, over real sockets.

#![cfg(test)]

mod secured;
mod serving;
