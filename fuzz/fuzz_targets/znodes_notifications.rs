//! The fuzzer of the target `znodes_notifications`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
