//! The fuzzer of the target `jaas`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
