//! The fuzzer of the target `properties`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
