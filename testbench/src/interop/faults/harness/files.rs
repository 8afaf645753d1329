//! What an operator does with files.

use std::fs;
use std::path::Path;

use controller::failure::Failure;

/// Copies the files in a folder into a new one.
pub(crate) fn copy_files(from: &Path, to: &Path) -> Result<(), Failure> {
    let copy = |file: fs::DirEntry| fs::copy(file.path(), to.join(file.file_name())).map(drop);
    let copied = fs::create_dir(to).and_then(|()| fs::read_dir(from)?.try_for_each(|file| copy(file?)));
    copied.map_err(Failure::unwritten(to))
}
