//! The inputs that every run begins with: a target's seeds, and those in `kept/`, which a fuzzer has found.

use std::fs;

use crate::captures::read_base64_lines;
use crate::{FuzzTarget, in_repository};

impl FuzzTarget {
    fn corpus(&self) -> Vec<Vec<u8>> {
        let mut inputs = (self.seeds)();
        assert!(!inputs.is_empty(), "{} has no seeds", self.name);
        inputs.extend(read_base64_lines(&format!("fuzz/kept/{}.txt", self.name)));
        inputs
    }

    /// Writes the corpus to the folder in which `cargo fuzz` looks for it, a file for each input.
    ///
    /// # Panics
    /// A file can't be read or written.
    pub fn unpack_corpus(&self) {
        let folder = in_repository("fuzz/corpus").join(self.name);
        fs::create_dir_all(&folder).expect("the folder for the corpus can be created");
        for (number, input) in self.corpus().into_iter().enumerate() {
            fs::write(folder.join(format!("start-{number}")), input).expect("the corpus can be written");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::panic::catch_unwind;

    use super::*;
    use crate::TARGETS;

    #[test]
    fn every_decoder_withstands_its_corpus() {
        for target in TARGETS {
            for input in target.corpus() {
                let outcome = catch_unwind(|| target.run(&input));
                assert!(outcome.is_ok(), "{} fails on b\"{}\"", target.name, input.escape_ascii());
            }
        }
    }

    #[test]
    fn every_target_has_a_program_and_a_row_in_the_readme() {
        let files = fs::read_dir(in_repository("fuzz/fuzz_targets")).unwrap();
        let programs: BTreeSet<_> = files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
        assert_eq!(programs, TARGETS.iter().map(|target| format!("{}.rs", target.name)).collect());
        for FuzzTarget { name, .. } in TARGETS {
            assert!(include_str!("../Cargo.toml").contains(&format!("name = \"{name}\"")), "{name}");
            assert!(include_str!("../README.md").contains(&format!("| `{name}` |")), "{name}");
        }
    }

    #[test]
    #[should_panic = "has allocated"]
    fn a_decoder_that_copies_every_prefix_fails() {
        let decode = |input: &[u8]| {
            for end in 0..input.len() {
                drop(std::hint::black_box(input[..end].to_vec()));
            }
        };
        FuzzTarget { name: "quadratic", decode, seeds: Vec::new }.run(&[0; 8 << 10]);
    }
}
