//! The fuzzer of the target `znodes_tokens`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
