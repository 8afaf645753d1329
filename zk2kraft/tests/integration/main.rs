//! The program as it is installed, and its library.

#![cfg(test)]

mod command_line;
mod frozen;
mod libraries_on_files;
