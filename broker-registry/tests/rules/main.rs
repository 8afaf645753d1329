//! Tests of the rules through their public API: tables for each, and properties of what the active controller writes.

// Everything here is test code, helpers included; the attribute tells the lints so.
#[cfg(test)]
mod common;
#[cfg(test)]
mod example;
#[cfg(test)]
mod plan;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod readiness;
#[cfg(test)]
mod requests;
