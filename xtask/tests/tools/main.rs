//! The tools, as a developer types them. The launcher names this program, so no other crate may have one called `tools`.

#![cfg(test)]

mod command_line;
mod installed_program;
mod layout;
mod linters;
