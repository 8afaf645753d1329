//! What each release has stored, in `testbench/frozen`, must open in this build and mean the same.
//!
//! A release has a module, which names a test for each part of its folder. The expectations are literal, so that they
//! don't change with the code. `readers` and `answers` have what all releases share. To add a release, copy the last
//! module, and add its folder to [`RELEASES`].

mod answers;
mod readers;
mod v0_1_0;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;

/// Each release, with the parts that it has tests for.
const RELEASES: [(&str, &[&str]); 1] = [(v0_1_0::RELEASE, v0_1_0::PARTS)];

/// Declares the tests of a release. Each gets a copy of one file or folder, and fails unless it opens all of that.
macro_rules! frozen_tests {
    ($release:literal; $($part:literal => $test:ident,)+) => {
        pub(super) const RELEASE: &str = $release;
        pub(super) const PARTS: &[&str] = &[$($part),+];

        mod parts {
            $(#[tokio::test]
            async fn $test() {
                let copy = crate::frozen::FrozenCopy::of($release, $part);
                super::$test(&copy).await;
                copy.assert_all_opened();
            })+
        }
    };
}
use frozen_tests;

fn locate_frozen() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../testbench/frozen")
}

/// The files at or below `path`, relative to `root`.
fn list_files(root: &Path, path: &str) -> BTreeSet<String> {
    if !root.join(path).is_dir() {
        return [path.to_owned()].into();
    }
    list_names(&root.join(path)).iter().flat_map(|name| list_files(root, &format!("{path}/{name}"))).collect()
}

fn list_names(folder: &Path) -> BTreeSet<String> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// A temporary copy of a release's folder, because opening may repair or lock. All paths begin at that folder.
struct FrozenCopy {
    root: TempDir,
    /// The files of this test's part that it has not opened yet.
    unopened: RefCell<BTreeSet<String>>,
}

impl FrozenCopy {
    fn of(release: &str, part: &str) -> Self {
        let original = locate_frozen().join(release);
        let root = tempfile::tempdir().unwrap();
        for file in list_names(&original).iter().flat_map(|name| list_files(&original, name)) {
            let copy = root.path().join(&file);
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            fs::copy(original.join(&file), copy).unwrap();
        }
        Self { root, unopened: list_files(&original, part).into() }
    }

    /// The path of a file that a reader is about to open.
    fn open(&self, file: &str) -> PathBuf {
        let path = self.root.path().join(file);
        assert!(path.is_file(), "{file} is not frozen");
        self.unopened.borrow_mut().remove(file);
        path
    }

    /// The path of a folder in which a reader is about to open these files.
    fn open_in(&self, folder: &str, files: &[&str]) -> PathBuf {
        for file in files {
            self.open(&format!("{folder}/{file}"));
        }
        self.root.path().join(folder)
    }

    fn read(&self, file: &str) -> Vec<u8> {
        fs::read(self.open(file)).unwrap()
    }

    fn read_text(&self, file: &str) -> String {
        String::from_utf8(self.read(file)).unwrap()
    }

    fn read_json(&self, file: &str) -> Value {
        serde_json::from_slice(&self.read(file)).unwrap()
    }

    fn assert_all_opened(&self) {
        assert_eq!(*self.unopened.borrow(), BTreeSet::new(), "no test opens these files");
    }
}

#[test]
fn every_part_of_every_release_has_a_test() {
    let mut releases = list_names(&locate_frozen());
    releases.retain(|name| locate_frozen().join(name).is_dir());
    assert_eq!(releases, RELEASES.map(|(release, _)| release.to_owned()).into());
    for (release, parts) in RELEASES {
        assert_eq!(list_names(&locate_frozen().join(release)), parts.iter().map(ToString::to_string).collect());
    }
}
