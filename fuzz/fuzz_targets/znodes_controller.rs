//! The fuzzer of the target `znodes_controller`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
