//! The rules, through the public API.

mod example;
mod histories;
