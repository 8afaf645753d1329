//! The fuzzer of the target `requests`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
