//! TLS options from PEM files.

use std::path::Path;

use kafka_config::ConfigError;
use zookeeper_client::{Error, TlsOptions};

use crate::config::TlsFiles;

/// Reads the files and builds the crate's options from them. Host names are always verified.
///
/// # Errors
/// The message contains the file and the reason.
pub(super) fn options(files: &TlsFiles) -> Result<TlsOptions, ConfigError> {
    let in_file = |file: &Path, reason: &str| ConfigError::new(format!("{}: {reason}", file.display()));
    let authorities = read_pem(&files.truststore)?;
    let options =
        TlsOptions::new().with_pem_ca(&authorities).map_err(|error| in_file(&files.truststore, explain(&error)))?;
    let Some(keystore) = &files.keystore else { return Ok(options) };
    let identity = read_pem(keystore)?;
    if pem_files::has_encrypted_key(&identity) {
        return Err(in_file(
            keystore,
            "the private key is encrypted, which can't be read here: decrypt it with `openssl pkcs8 -in KEY -out \
              PLAIN` and restrict the file's permissions",
        ));
    }
    options.with_pem_identity(&identity, &identity).map_err(|error| in_file(keystore, explain(&error)))
}

/// Only the crate's fixed messages are shown, because the others may quote the file.
fn explain(error: &Error) -> &'static str {
    match error {
        Error::BadArguments(reason) => reason,
        _ => "it is not a well-formed PEM file",
    }
}

fn read_pem(file: &Path) -> Result<String, ConfigError> {
    let bytes =
        std::fs::read(file).map_err(|error| ConfigError::new(format!("{} can't be read: {error}", file.display())))?;
    let text = pem_files::separate_markers(&String::from_utf8_lossy(&bytes));
    if !text.contains("-----BEGIN ") {
        return Err(ConfigError::new(format!(
            "{} is not a PEM file: convert a PKCS12 store with `openssl pkcs12 -in STORE -out FILE.pem`, a JKS store \
             with `keytool -importkeystore -deststoretype PKCS12` first",
            file.display()
        )));
    }
    Ok(text)
}
