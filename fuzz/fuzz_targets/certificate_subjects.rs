//! The fuzzer of the target `certificate_subjects`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
