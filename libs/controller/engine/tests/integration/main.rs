//! Whole controllers, and their options.

mod mirrors;
mod options;
