//! Migrations through the public API. `cluster` and `ports` are what they run on.

#![cfg(test)]
#![expect(clippy::disallowed_methods, reason = "the migration runs as a task beside the test, in virtual time")]

mod attacks;
mod cluster;
mod ending;
mod files;
mod first_configs;
mod leads_again;
mod life;
mod memory_rows;
mod mirrors;
mod misfits;
mod ports;
mod propagation;
mod rollback;
mod rows;
mod short_loads;
