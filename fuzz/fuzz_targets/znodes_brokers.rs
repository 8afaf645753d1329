//! The fuzzer of the target `znodes_brokers`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
