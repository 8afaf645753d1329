//! The fuzzer of the target `znodes_topics`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
