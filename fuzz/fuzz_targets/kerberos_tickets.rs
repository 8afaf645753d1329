//! The fuzzer of the target `kerberos_tickets`.

#![cfg_attr(fuzzing, no_main)]

fuzz::program!();
