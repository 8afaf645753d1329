//! Certificates and keys in PEM files, for TLS between controllers and for TLS with brokers.
//!
//! Every error is `Invalid` and names the file and the reason, but never the file's content.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use metadata_core::error::{Error, ErrorKind, Result};
use parking_lot::Mutex;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::pki_types::pem::{Error as PemError, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The error for an unusable file.
pub fn unusable(file: &Path, reason: impl Display) -> Error {
    Error::not_applied(ErrorKind::Invalid, format!("{} can't be used for TLS: {reason}", file.display()))
}

/// The dashes before and after the label of a section.
const DASHES: &str = "-----";

/// Puts each BEGIN and END marker on a line of its own, as the parsers for Rust require. Kafka also accepts a section
/// that has lost its line breaks, or is indented.
pub fn separate_markers(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let mut separated = String::new();
    for part in lines.flat_map(|line| line.split(DASHES)) {
        let dashes = if part.starts_with("BEGIN ") || part.starts_with("END ") { DASHES } else { "" };
        separated.extend([dashes, part, dashes, "\n"]);
    }
    separated
}

fn read_text(file: &Path) -> Result<String> {
    let bytes = std::fs::read(file).map_err(|error| unusable(file, error))?;
    Ok(separate_markers(&String::from_utf8_lossy(&bytes)))
}

/// The library's own message is never shown, because it quotes the file.
fn explain(error: &PemError) -> &'static str {
    match error {
        PemError::MissingSectionEnd { .. } => "a BEGIN line has no matching END line",
        PemError::Base64Decode(_) => "the text between a BEGIN line and its END line is not base64",
        _ => "it is not a well-formed PEM file",
    }
}

/// The certificates in a file, in their order; at least one.
///
/// # Errors
/// `Invalid`: the file can't be read, is malformed, or has no certificate.
pub fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let text = read_text(file)?;
    let certificates = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<std::result::Result<Vec<_>, _>>();
    let certificates = certificates.map_err(|error| unusable(file, explain(&error)))?;
    if certificates.is_empty() {
        return Err(unusable(file, "there is no certificate in it"));
    }
    Ok(certificates)
}

/// The authorities in a file. Certificates that one of them has signed are trusted.
///
/// # Errors
/// `Invalid`: the file can't be read, or has no certificate, or one that can't serve as an authority.
pub fn read_authorities(file: &Path) -> Result<Arc<RootCertStore>> {
    let mut roots = RootCertStore::empty();
    for authority in read_certificates(file)? {
        roots.add(authority).map_err(|error| unusable(file, error))?;
    }
    Ok(Arc::new(roots))
}

/// The private key in a file. It must not be encrypted.
///
/// # Errors
/// `Invalid`: the file can't be read, or has no private key that is usable.
pub fn read_private_key(file: &Path) -> Result<PrivateKeyDer<'static>> {
    let text = read_text(file)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        if has_encrypted_key(&text) {
            let remedy = "decrypt it with `openssl pkey -in KEY -out PLAIN` and restrict that file's permissions";
            return unusable(file, format!("its private key is encrypted, which can't be read here: {remedy}"));
        }
        match error {
            PemError::NoItemsFound => unusable(file, "there is no private key in it"),
            other => unusable(file, explain(&other)),
        }
    })
}

/// Whether the text has the header of an encrypted key, in PKCS #8 or in OpenSSL's older format.
pub fn has_encrypted_key(text: &str) -> bool {
    text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED")
}

/// The only cryptography provider of this program. It is passed to rustls explicitly, because another crate may add a
/// second one.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// The minimum interval between two checks for changed files.
const RELOAD_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A value that is created from files, and again when they change, because certificates are renewed while a controller
/// is running. Open connections are not affected.
pub struct ReloadingValue<T> {
    files: Vec<PathBuf>,
    read: Box<dyn Fn() -> Result<T> + Send + Sync>,
    loaded: Mutex<LoadedValue<T>>,
}

struct LoadedValue<T> {
    value: T,
    /// The state of the files when they were last read, successfully or not.
    stamps: Vec<FileStamp>,
    last_checked: Instant,
}

/// Modification time and size, which show that a file has changed. `None`: the file's metadata can't be read.
type FileStamp = Option<(SystemTime, u64)>;

fn read_stamps(files: &[PathBuf]) -> Vec<FileStamp> {
    let stamp = |file: &PathBuf| {
        let metadata = std::fs::metadata(file).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    };
    files.iter().map(stamp).collect()
}

impl<T: Clone> ReloadingValue<T> {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// Any error that `read` returns.
    pub fn new(files: Vec<PathBuf>, read: impl Fn() -> Result<T> + Send + Sync + 'static) -> Result<Self> {
        let stamps = read_stamps(&files);
        let loaded = LoadedValue { value: read()?, stamps, last_checked: Instant::now() };
        Ok(Self { files, read: Box::new(read), loaded: Mutex::new(loaded) })
    }

    /// The current value. If the changed files can't be used, the old value is kept and a warning is logged.
    pub fn current(&self) -> T {
        let mut loaded = self.loaded.lock();
        if loaded.last_checked.elapsed() >= RELOAD_CHECK_INTERVAL {
            self.reload_if_changed(&mut loaded);
        }
        loaded.value.clone()
    }

    fn reload_if_changed(&self, loaded: &mut LoadedValue<T>) {
        loaded.last_checked = Instant::now();
        let stamps = read_stamps(&self.files);
        if stamps == loaded.stamps {
            return;
        }
        match (self.read)() {
            Ok(value) => {
                tracing::info!(files = ?self.files, "the certificates were reloaded");
                loaded.value = value;
            }
            Err(error) => tracing::warn!(%error, "the renewed certificates can't be used; the old ones stay in use"),
        }
        loaded.stamps = stamps;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_again_once_they_have_changed_and_only_then() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("f");
        std::fs::write(&file, "one").unwrap();
        let path = file.clone();
        let read = move || match std::fs::read_to_string(&path) {
            Ok(text) if text != "broken" => Ok(text),
            _ => Err(unusable(&path, "it is broken")),
        };
        let made = ReloadingValue::new(vec![file.clone()], read).unwrap();
        let look = || {
            let mut loaded = made.loaded.lock();
            made.reload_if_changed(&mut loaded);
            loaded.value.clone()
        };
        assert_eq!(look(), "one");
        for (written, expected) in [("another", "another"), ("broken", "another"), ("the third", "the third")] {
            std::fs::write(&file, written).unwrap();
            assert_eq!(look(), expected);
        }
        std::fs::remove_file(&file).unwrap();
        assert_eq!(look(), "the third");
    }
}
