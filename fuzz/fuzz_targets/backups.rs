//! The fuzzer of the target `backups`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
