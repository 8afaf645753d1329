//! The fuzzer of the target `sasl_server`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
