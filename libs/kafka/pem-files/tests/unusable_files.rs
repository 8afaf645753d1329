//! What an operator reads about a file that TLS can't use.

use pem_files::{read_certificates, read_private_key};

#[test]
fn a_key_that_is_encrypted_or_given_as_a_certificate_is_refused_with_the_reason() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n")
        .unwrap();
    for (error, reason) in [
        (read_private_key(file.path()).unwrap_err(), "decrypt it with"),
        (read_certificates(file.path()).unwrap_err(), "no certificate"),
    ] {
        let text = error.to_string();
        assert!(text.contains(reason) && text.contains(file.path().to_str().unwrap()), "{text}");
    }
}

/// The key is "hunter2", and the certificate is "public".
const STORE: &str = "-----BEGIN PRIVATE KEY-----\naHVudGVy\nMg==\n-----END PRIVATE KEY-----\n\
                     -----BEGIN CERTIFICATE-----\ncHVibGlj\n-----END CERTIFICATE-----\n";

#[test]
fn the_layout_of_a_file_does_not_matter() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for text in [
        STORE.replace('\n', " "),
        STORE.replace('\n', ""),
        STORE.replace('\n', "\r\n  "),
        format!("\u{feff}{STORE}"),
        format!("# {}\n{STORE}", STORE.replace('\n', "\n# ")),
    ] {
        std::fs::write(&file, &text).unwrap();
        assert_eq!(read_private_key(file.path()).unwrap().secret_der(), b"hunter2", "{text}");
        assert_eq!(read_certificates(file.path()).unwrap(), [b"public"[..].into()], "{text}");
    }
}

#[test]
fn an_error_shows_nothing_of_a_damaged_key() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (text, reason) in [
        ("-----BEGIN PRIVATE KEY aHVudGVyMg== -----", "a BEGIN line has no matching END line"),
        ("-----BEGIN PRIVATE KEY----- aHVudGVyMg==", "a BEGIN line has no matching END line"),
        (&STORE.replace('\n', "\\n"), "the text between a BEGIN line and its END line is not base64"),
    ] {
        std::fs::write(&file, text).unwrap();
        let expected = pem_files::unusable(file.path(), reason).to_string();
        assert_eq!(read_private_key(file.path()).unwrap_err().to_string(), expected);
        assert_eq!(read_certificates(file.path()).unwrap_err().to_string(), expected);
    }
}
