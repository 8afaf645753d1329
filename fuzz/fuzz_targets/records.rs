//! The fuzzer of the target `records`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
