//! The tools, as a developer types them.

#![cfg(test)]

mod command_line;
mod installed_program;
mod layout;
