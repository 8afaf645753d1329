//! The machine of a run, without which its figures mean nothing.

use std::path::Path;

use serde::Serialize;

use super::figures::SampleSpread;

/// The properties of the machine that the figures depend on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct MachineProfile {
    pub(crate) build: &'static str,
    /// Number of processors that this process may use.
    pub(crate) cores: usize,
    /// The type of the file system that was written to; `None` if it is unknown.
    pub(crate) filesystem: Option<String>,
}

impl MachineProfile {
    /// This machine, for a run that writes to `folder`.
    pub(crate) fn of(folder: &Path) -> Self {
        let mounts = std::fs::read_to_string("/proc/mounts").unwrap_or_default();
        let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        Self {
            build: if cfg!(debug_assertions) { "dev" } else { "release" },
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            filesystem: filesystem_of(&folder, &mounts),
        }
    }

    pub(crate) fn text(&self) -> String {
        let filesystem = self.filesystem.as_deref().unwrap_or("an unknown file system");
        format!("{} build, {} cores, {filesystem}", self.build, self.cores)
    }

    /// Reasons to doubt the figures.
    pub(crate) fn doubts(&self) -> Vec<String> {
        let mut doubts = Vec::new();
        if self.filesystem.as_deref() == Some("tmpfs") {
            doubts.push("the files were in memory, where a sync costs nothing: name a disk with TMPDIR".to_owned());
        }
        if self.build == "dev" {
            doubts.push(
                "a dev build: `cargo run --release --package testbench --bin testbench -- bench` is faster".to_owned(),
            );
        }
        doubts
    }
}

/// Whether the rounds differ too much.
pub(crate) fn is_noisy(spread: &SampleSpread) -> bool {
    spread.least > 0.0 && spread.most / spread.least > NOISE_MAX
}

/// Rounds whose results differ by more than this factor were disturbed.
const NOISE_MAX: f64 = 2.0;

/// The file system type of the mount that contains `folder`, from text in the format of /proc/mounts. If two mounts are
/// at the same place, the later one counts, because it hides the earlier one.
fn filesystem_of(folder: &Path, mounts: &str) -> Option<String> {
    let mount = |line: &str| {
        let mut fields = line.split(' ').skip(1);
        let (place, kind) = (fields.next()?.replace("\\040", " "), fields.next()?.to_owned());
        folder.starts_with(&place).then_some((place.len(), kind))
    };
    mounts.lines().filter_map(mount).max_by_key(|(depth, _)| *depth).map(|(_, kind)| kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_lies_in_the_deepest_mount_above_it() {
        let mounts = "/dev/a / ext4 rw 0 0\nnone /tmp tmpfs rw 0 0\n/dev/b /data xfs rw 0 0\n/dev/c /data btrfs rw 0 0\n\
                      /dev/d /with\\040space zfs rw 0 0\nodd";
        for (folder, expected) in [
            ("/home/x", Some("ext4")),
            ("/tmp/x", Some("tmpfs")),
            ("/tmpx", Some("ext4")),
            ("/data/x", Some("btrfs")),
            ("/with space/x", Some("zfs")),
            ("relative", None),
        ] {
            assert_eq!(filesystem_of(Path::new(folder), mounts).as_deref(), expected, "{folder}");
        }
    }

    #[test]
    fn what_weakens_the_figures_is_said() {
        let machine =
            |build, filesystem: &str| MachineProfile { build, cores: 2, filesystem: Some(filesystem.to_owned()) };
        assert_eq!(machine("release", "ext4").doubts(), [""; 0]);
        assert_eq!(machine("dev", "tmpfs").doubts().len(), 2);
        assert!(is_noisy(&SampleSpread { median: 1.0, least: 0.9, most: 1.9 }));
        assert!(!is_noisy(&SampleSpread { median: 1.0, least: 1.0, most: 2.0 }));
    }
}
