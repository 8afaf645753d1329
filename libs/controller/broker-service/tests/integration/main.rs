//! The listener for brokers and the channel to them, over real sockets, and the feed of a real log.

#![cfg(test)]

mod feed;
mod secured;
mod serving;
