//! The log of one controller and the quorum of several, through the public API.

#![cfg(test)]

mod example;
mod kraft;
mod quorum;
