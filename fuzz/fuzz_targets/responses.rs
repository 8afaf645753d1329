//! The fuzzer of the target `responses`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
