//! The fuzzer of the target `snapshots`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
