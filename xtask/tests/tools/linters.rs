//! Which files `.ci/lint.sh` checks. Scripts that record their calls stand in for the linters.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Runs the script in a repository that has these files and no history. Returns its exit code, and which programs it called.
fn lint(files: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let [checkout, target] = ["checkout", "target"].map(|name| folder.path().join(name));
    let programs = target.join("linters/python/bin");
    fs::create_dir_all(&programs).unwrap();
    for program in ["go", "gofmt", "java", "mvn", "python3", "ruff"] {
        symlink(format!("{ROOT}/xtask/tests/fake_linter.sh"), programs.join(program)).unwrap();
    }

    fs::create_dir_all(checkout.join(".ci")).unwrap();
    fs::write(checkout.join(".ci/not-linted.txt"), "# These stay as they are.\nbad.py\nbad.go\nbad.java\n").unwrap();
    for file in files {
        fs::write(checkout.join(file), "").unwrap();
    }
    assert!(Command::new("git").arg("init").current_dir(&checkout).output().unwrap().status.success());

    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let mut script = Command::new(format!("{ROOT}/.ci/lint.sh"));
    script.current_dir(&checkout).env("PATH", path).env("CARGO_TARGET_DIR", &target).env_remove("JAVA_HOME");
    let status = script.output().unwrap().status;
    let calls = fs::read_to_string(target.join("calls")).unwrap_or_default();
    (status.code(), calls.trim_end().to_owned())
}

#[test]
fn only_a_new_file_is_checked_and_only_its_linters_are_downloaded() {
    let old = ["bad.py", "bad.go", "bad.java"];
    for (new, code, calls) in [
        ("notes.txt", 0, ""),
        ("good.py", 0, "python3 ruff ruff python3"),
        ("a bad.py", 1, "python3 ruff ruff python3"),
        ("good.go", 0, "go go gofmt"),
        ("a bad.go", 1, "go go gofmt"),
        ("good.java", 0, "mvn java"),
        ("a bad.java", 1, "mvn java"),
    ] {
        assert_eq!(lint(&[&old[..], &[new]].concat()), (Some(code), calls.to_owned()), "{new}");
    }
    assert_eq!(lint(&old[1..]), (Some(1), String::new()), "the list has a file that is gone");
}
