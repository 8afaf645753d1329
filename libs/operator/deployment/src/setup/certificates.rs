//! The quorum's own authority and certificates, and requests for those that the operator's authority must sign. All are PEM.

pub(super) use self::with_rcgen::{
    certify_authority, certify_controller, check_controller, generate_key, request_certificate,
};

/// Why a key or a certificate could not be made or used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(super) struct CertificateError(String);

impl CertificateError {
    /// An error with this reason.
    pub(super) fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

#[cfg(feature = "tls")]
mod with_rcgen {
    use super::CertificateError;

    use std::path::PathBuf;

    use chrono::{Datelike as _, Utc};
    use rcgen::{
        BasicConstraints, CertificateParams, DistinguishedName, DnType, Error, ExtendedKeyUsagePurpose, IsCa, Issuer,
        KeyPair, KeyUsagePurpose, date_time_ymd,
    };

    /// The validity is this long because Kafka's controllers may keep these certificates in a cluster that has no other
    /// TLS, where the team has no routine for renewing them.
    const VALID_YEARS: i32 = 50;

    pub(in crate::setup) fn generate_key() -> Result<String, CertificateError> {
        map_rcgen_error(KeyPair::generate().map(|key| key.serialize_pem()))
    }

    fn map_rcgen_error(result: Result<String, Error>) -> Result<String, CertificateError> {
        result.map_err(|error| match error {
            // Its text can quote a line of the key.
            Error::PemError(_) => CertificateError::new("it is not a PEM file"),
            other => CertificateError::new(other),
        })
    }

    fn build_params(name: &str, hosts: &[&str]) -> Result<CertificateParams, Error> {
        let mut params = CertificateParams::new(hosts.iter().map(|&host| host.to_owned()).collect::<Vec<_>>())?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_after = date_time_ymd(Utc::now().year() + VALID_YEARS, 1, 1);
        Ok(params)
    }

    fn build_authority_params() -> Result<CertificateParams, Error> {
        let mut params = build_params("zk2kraft quorum", &[])?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok(params)
    }

    /// A controller is both server and client.
    fn build_host_params(host: &str, names: &[&str]) -> Result<CertificateParams, Error> {
        let mut params = build_params(host, names)?;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        Ok(params)
    }

    /// The certificate of the authority with this key.
    pub(in crate::setup) fn certify_authority(key: &str) -> Result<String, CertificateError> {
        map_rcgen_error((|| Ok(build_authority_params()?.self_signed(&KeyPair::from_pem(key)?)?.pem()))())
    }

    /// A new key for the controller on `host`, followed by its certificate for these names.
    pub(in crate::setup) fn certify_controller(
        host: &str,
        names: &[&str],
        authority_key: &str,
    ) -> Result<String, CertificateError> {
        map_rcgen_error((|| {
            let key = KeyPair::generate()?;
            let issuer = Issuer::new(build_authority_params()?, KeyPair::from_pem(authority_key)?);
            Ok(key.serialize_pem() + &build_host_params(host, names)?.signed_by(&key, &issuer)?.pem())
        })())
    }

    /// Checks that the other controllers would accept the one on `host` with the key and the certificate in `keystore`.
    pub(in crate::setup) fn check_controller(
        host: &str,
        keystore: PathBuf,
        authorities: PathBuf,
    ) -> Result<(), CertificateError> {
        let files = store_kraft::PeerTls::new(authorities, &keystore, &keystore);
        files.check(host).map_err(CertificateError::new)
    }

    /// A signing request with this key for `host`, which is reached by these names.
    pub(in crate::setup) fn request_certificate(
        host: &str,
        names: &[&str],
        key: &str,
    ) -> Result<String, CertificateError> {
        map_rcgen_error((|| build_host_params(host, names)?.serialize_request(&KeyPair::from_pem(key)?)?.pem())())
    }
}

#[cfg(not(feature = "tls"))]
mod with_rcgen {
    use super::CertificateError;

    pub(in crate::setup) fn generate_key() -> Result<String, CertificateError> {
        Err(CertificateError::new("this program was built without the feature \"tls\""))
    }

    pub(in crate::setup) fn certify_authority(_: &str) -> Result<String, CertificateError> {
        generate_key()
    }

    pub(in crate::setup) fn certify_controller(_: &str, _: &[&str], _: &str) -> Result<String, CertificateError> {
        generate_key()
    }

    pub(in crate::setup) fn check_controller(
        _: &str,
        _: std::path::PathBuf,
        _: std::path::PathBuf,
    ) -> Result<(), CertificateError> {
        generate_key().map(drop)
    }

    pub(in crate::setup) fn request_certificate(_: &str, _: &[&str], _: &str) -> Result<String, CertificateError> {
        generate_key()
    }
}
