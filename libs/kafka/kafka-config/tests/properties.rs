//! Java's format for properties, in both directions.

#![cfg(test)]

use std::fs;

use kafka_config::*;
use proptest::prelude::*;

#[test]
fn lines_are_read_as_java_reads_them() {
    for (line, key, value) in [
        ("a=b", "a", "b"),
        ("a = b", "a", "b"),
        ("  a:b", "a", "b"),
        ("a b", "a", "b"),
        ("a=", "a", ""),
        ("a", "a", ""),
        ("a==b", "a", "=b"),
        ("a=b=c d", "a", "b=c d"),
        ("a=b ", "a", "b "),
        ("a=\u{a0}b", "a", "\u{a0}b"),
        ("a\\=b=c", "a=b", "c"),
        ("a=c:\\\\dir", "a", "c:\\dir"),
        ("a=\\u00e9\\t", "a", "é\t"),
        ("a=\\ud83d\\ude00", "a", "😀"),
        ("a=\\q", "a", "q"),
        ("a=b\\\n   c", "a", "bc"),
        ("a=b\\\r\n   c", "a", "bc"),
        ("a=b\\\n\nc=d", "a", "b"),
        ("a=b\\\n#c", "a", "b#c"),
        ("a=b\\\\\nc=d", "a", "b\\"),
        ("a=b\\", "a", "b"),
        ("\\", "", ""),
        ("a=b\r\n", "a", "b"),
        ("a=b\rc=d", "a", "b"),
        ("# no\\\na=b", "a", "b"),
    ] {
        let parsed = Properties::parse(line).unwrap();
        assert_eq!(parsed.get(key), Some(value), "{line:?}");
    }
}

#[test]
fn comments_and_empty_lines_are_no_entries_and_the_last_of_a_key_counts() {
    let parsed = Properties::parse("# a=1\n! b=2\n\n  # c=3\nd=4\nd=5").unwrap();
    assert_eq!(parsed.iter().collect::<Vec<_>>(), [("d", "5")]);
}

#[test]
fn a_broken_escape_is_refused_by_line() {
    for text in ["ok=1\na=\\u12", "ok=1\na=\\u12zz", "ok=1\na=\\ud800", "ok=1\na=\\u+123", "# \\\r\na=\\\n b\\u1"] {
        let error = Properties::parse(text).map(|_| ()).unwrap_err().to_string();
        assert!(error.starts_with("line 2: "), "{error}");
    }
}

#[test]
fn a_file_is_latin1_and_what_is_written_is_ascii() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.properties");
    fs::write(&file, b"one=\xfc\ntwo=\xc3\xbc\n").unwrap();
    let read = Properties::read(&file).unwrap();
    assert_eq!((read.get("one"), read.get("two")), (Some("ü"), Some("Ã¼")));
    read.write(&file).unwrap();
    assert_eq!(fs::read_to_string(&file).unwrap(), "one=\\u00FC\ntwo=\\u00C3\\u00BC\n");
    assert_eq!(Properties::read(&file).unwrap(), read);
    let absent = Properties::read(&folder.path().join("b")).unwrap_err().to_string();
    assert!(absent.contains("b: No such file"), "{absent}");
}

#[test]
fn keys_keep_their_order_and_their_values_are_not_shown() {
    let mut properties = Properties::new()
        .with("listeners", "A://h:1")
        .with("a key:", " a\\b\nc")
        .with("gone", 1)
        .with("listeners", "X://h:2");
    properties.remove("gone");
    assert_eq!(properties.text(), "listeners=X://h:2\na\\ key\\:=\\ a\\\\b\\nc\n");
    assert_eq!(format!("{properties:?}"), r#"["listeners", "a key:"]"#);
}

proptest! {
    #[test]
    fn what_is_written_is_read_back(entries: Vec<(String, String)>) {
        let mut properties = Properties::new();
        for (key, value) in &entries {
            properties.set(key, value);
        }
        let text = properties.text();
        prop_assert!(text.is_ascii());
        prop_assert_eq!(Properties::from_latin1(text.as_bytes()).unwrap(), properties);
    }

    #[test]
    fn no_text_is_too_odd(text in "[a\\\\ =:#!\\n\\r\\tu0-9]*") {
        let _ = Properties::parse(&text);
    }
}
