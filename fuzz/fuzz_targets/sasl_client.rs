//! The fuzzer of the target `sasl_client`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
