//! A principal's keytab, and the `krb5.conf` that goes with it.

use std::path::PathBuf;

use rskrb5::client::Principal;
use rskrb5::config::Config;
use rskrb5::keytab::Keytab;

use super::{KerberosError, KeytabLogin};

/// The encryption types with AES (RFC 3962, RFC 8009), the most widespread first. DES3 and RC4 are deprecated
/// (RFC 8429), and have another format for the last two messages of a login.
pub(super) const AES: [i32; 4] = [18, 17, 20, 19];

/// `NT-PRINCIPAL` (RFC 4120, 6.2). KDCs take the type of a name only as a hint.
pub(super) const NAME_TYPE: i32 = 1;

/// A principal that has keys. The keys themselves are not kept.
#[derive(Debug)]
pub(super) struct KeytabPrincipal {
    pub(super) principal: Principal,
    pub(super) config: Config,
    pub(super) config_file: PathBuf,
    keytab: PathBuf,
}

/// Formats a principal as `NAME@REALM`.
pub(super) fn format_principal(principal: &Principal) -> String {
    format!("{}@{}", principal.name(), principal.realm)
}

impl KeytabPrincipal {
    pub(super) fn of(login: &KeytabLogin) -> Result<Self, KerberosError> {
        let file = login.krb5_conf.clone().or_else(|| std::env::var_os("KRB5_CONFIG").map(PathBuf::from));
        let file = file.unwrap_or_else(|| "/etc/krb5.conf".into());
        let unusable = |why: &dyn std::fmt::Display| {
            KerberosError::new(format!(
                "{} can't be used ({why}): set java.security.krb5.conf to a file with default_realm and the realm's kdc lines",
                file.display()
            ))
        };
        let config = Config::load(&file).map_err(|error| unusable(&error))?;
        let default_realm = config.libdefaults.default_realm.as_str();
        if default_realm.is_empty() {
            return Err(unusable(&"it has no default_realm, and files that it includes are not read"));
        }

        let (name, realm) = login.principal.split_once('@').unwrap_or((&login.principal, default_realm));
        let principal = Principal::new(realm, NAME_TYPE, name.split('/'));
        let keys = Self { principal, config, config_file: file, keytab: login.keytab.clone() };
        // Fail now, and not at the first login, if the keytab has no key for this principal.
        keys.read()?;
        Ok(keys)
    }

    /// The principal's AES keys in the keytab, the newest first.
    pub(super) fn read(&self) -> Result<Keytab, KerberosError> {
        let file = self.keytab.display();
        let mut keytab = Keytab::load(&self.keytab)
            .map_err(|error| KerberosError::new(format!("the keytab {file} can't be read: {error}")))?;

        let Principal { realm, components, .. } = &self.principal;
        keytab.entries_mut().retain(|entry| {
            entry.principal.realm == *realm
                && entry.principal.components == *components
                && AES.contains(&entry.key.etype)
        });
        keytab.entries_mut().sort_by_key(|entry| std::cmp::Reverse(entry.kvno));

        if keytab.entries().is_empty() {
            let principal = format_principal(&self.principal);
            return Err(KerberosError::new(format!(
                "the keytab {file} has no AES key of {principal}: `klist -ke {file}` shows what it has"
            )));
        }
        Ok(keytab)
    }
}
