//! The records, the image and the contract suites, through the public API.

#![cfg(test)]

#[cfg(feature = "contract")]
mod contract;
mod example;
mod golden_records;
mod image_records;
mod record_properties;
mod replay;
mod sharing;
