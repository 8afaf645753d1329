//! The fuzzer of the target `znodes_users_and_quotas`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
