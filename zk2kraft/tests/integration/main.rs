//! The program as it is installed, and its library.

#![cfg(test)]

mod command_line;
mod libraries_on_files;
