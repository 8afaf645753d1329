//! The fuzzer of the target `znodes_configs`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
