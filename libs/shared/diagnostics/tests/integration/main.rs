//! The errors, through the public API.

#![cfg(test)]

mod acceptance;
mod exit_codes;
mod recovery;
