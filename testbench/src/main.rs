//! `cargo xtask <verb>`; see the library.

use std::process::ExitCode;

/// The allocator of the installed program, because this one measures its controllers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    testbench::main()
}
