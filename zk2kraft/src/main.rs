//! The program. Its verbs are in the library.

use std::process::ExitCode;

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    zk2kraft::program::run::<zk2kraft::ProgramVerb>("zk2kraft")
}
