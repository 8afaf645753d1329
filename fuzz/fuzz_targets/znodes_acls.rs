//! The fuzzer of the target `znodes_acls`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
