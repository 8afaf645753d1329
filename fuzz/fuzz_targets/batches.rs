//! The fuzzer of the target `batches`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
