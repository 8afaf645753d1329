//! The fuzzer of the target `relay`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
