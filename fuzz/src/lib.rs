//! Feeds arbitrary bytes to every decoder of bytes that other programs write. `README.md` says how to run the fuzzers.
//!
//! A [`FuzzTarget`] is one decoder with its seeds. It must not panic, and its allocations must be in proportion to the input. The
//! same targets run under libFuzzer (`fuzz_targets/`) and in the tests, which replay the seeds and what libFuzzer has found.

#![expect(clippy::expect_used, reason = "a panic is how a fuzzer learns of a failure")]

mod captures;
mod corpus;
mod files;
mod logins;
mod metadata_log;
mod requests;
mod script;
mod znodes;

use std::path::PathBuf;

/// What a target may allocate for any input, in bytes. For example, serde reserves up to a mebibyte for each nested list before it
/// finds that the elements are missing.
const FIXED_BYTES_MAX: u64 = 4 << 20;

/// What it may allocate in addition for each byte of the input. A byte can stand for an element of 200 bytes, in each of three
/// nested arrays, and old versions of a request are decoded twice.
const BYTES_PER_INPUT_BYTE_MAX: u64 = 2 << 10;

/// One decoder.
#[derive(Debug)]
pub struct FuzzTarget {
    /// The name by which `cargo fuzz` knows it.
    pub name: &'static str,
    /// Decodes an input, and panics if a law is broken, such as that of a round trip.
    decode: fn(&[u8]),
    /// Valid inputs to begin with.
    seeds: fn() -> Vec<Vec<u8>>,
}

/// Every target.
pub const TARGETS: &[FuzzTarget] = &[
    requests::REQUESTS,
    requests::RESPONSES,
    logins::SASL_SERVER,
    logins::SASL_CLIENT,
    logins::RELAY,
    logins::KERBEROS_TICKETS,
    logins::CERTIFICATE_SUBJECTS,
    metadata_log::QUORUM_MESSAGES,
    metadata_log::RECORDS,
    metadata_log::BATCHES,
    metadata_log::SNAPSHOTS,
    znodes::TOPICS,
    znodes::CONFIGS,
    znodes::USERS_AND_QUOTAS,
    znodes::ACLS,
    znodes::TOKENS,
    znodes::BROKERS,
    znodes::CONTROLLER,
    znodes::NOTIFICATIONS,
    files::PROPERTIES,
    files::JAAS,
    files::BACKUPS,
];

impl FuzzTarget {
    /// The target with this name.
    ///
    /// # Panics
    /// There is none.
    pub fn named(name: &str) -> &'static Self {
        TARGETS.iter().find(|target| target.name == name).expect("each file in fuzz_targets is named after a target")
    }

    /// Decodes one input.
    ///
    /// # Panics
    /// The decoder does, or it allocates too much. All allocations count, also those that are freed again, so this finds most
    /// work that grows faster than the input without looking at a clock.
    pub fn run(&self, input: &[u8]) {
        let allocated = allocation_counter::measure(|| (self.decode)(input)).bytes_total;
        let allowed = FIXED_BYTES_MAX + BYTES_PER_INPUT_BYTE_MAX * input.len() as u64;
        assert!(allocated <= allowed, "{} has allocated {allocated} bytes for an input of {}", self.name, input.len());
    }
}

/// A path relative to the root of the repository.
fn in_repository(path: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "..", path].iter().collect()
}

/// Defines the program of the target that it is named after: a fuzzer under `cargo fuzz`, and otherwise a program that runs the
/// files in its arguments, so that a finding can be debugged with the usual tools.
#[macro_export]
macro_rules! program {
    () => {
        #[cfg(fuzzing)]
        libfuzzer_sys::fuzz_target!(
            init: $crate::FuzzTarget::named(env!("CARGO_BIN_NAME")).unpack_corpus(),
            |input: &[u8]| $crate::FuzzTarget::named(env!("CARGO_BIN_NAME")).run(input)
        );

        #[cfg(not(fuzzing))]
        fn main() -> std::io::Result<()> {
            let target = $crate::FuzzTarget::named(env!("CARGO_BIN_NAME"));
            for file in std::env::args_os().skip(1) {
                target.run(&std::fs::read(file)?);
            }
            Ok(())
        }
    };
}
