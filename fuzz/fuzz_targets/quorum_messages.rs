//! The fuzzer of the target `quorum_messages`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
