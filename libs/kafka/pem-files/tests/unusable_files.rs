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
