//! Kafka's settings for Kerberos.

use std::collections::BTreeMap;

use kafka_config::jaas::{self, KERBEROS_MODULE, LoginModule};
use kafka_config::{ConfigError, Properties};

use crate::kerberos::{KerberosService, KeytabLogin};

/// Java takes this as a system property. Here it is a line in the file.
pub(super) const KRB5_CONF: &str = "java.security.krb5.conf";

pub(super) const SERVICE_NAME: &str = "sasl.kerberos.service.name";

/// The principal and the keytab that a login module names.
pub(super) fn login(module: &LoginModule, file: &Properties) -> Result<KeytabLogin, ConfigError> {
    if module.class != KERBEROS_MODULE {
        return Err(ConfigError::new(format!("GSSAPI needs the login module {KERBEROS_MODULE}")));
    }
    let option = |name: &str| {
        let given = module.options.get(name).filter(|value| !value.is_empty());
        given.ok_or_else(|| {
            ConfigError::new(format!(
                "{name} is missing: a controller needs keyTab and principal, and uses no ticket cache"
            ))
        })
    };
    let krb5_conf = file.get_resolved(KRB5_CONF).map_err(ConfigError::new)?.map(Into::into);
    Ok(KeytabLogin { keytab: option("keyTab")?.into(), principal: option("principal")?.clone(), krb5_conf })
}

/// The key of a listener's login module.
pub(super) fn module_key(listener: &str) -> String {
    format!("listener.name.{}.gssapi.sasl.jaas.config", listener.to_lowercase())
}

/// How the listener with this name accepts tickets; `None` if it has no login module for that.
pub(super) fn service(file: &Properties, listener: &str) -> Result<Option<KerberosService>, ConfigError> {
    let key = module_key(listener);
    let Some(config) = file.get_resolved(&key).map_err(ConfigError::new)? else { return Ok(None) };
    let login = read_listener_login(config, file).map_err(|why| ConfigError::new(format!("{key}: {why}")))?;
    let rules =
        file.get_for_listener(listener, "sasl.kerberos.principal.to.local.rules").unwrap_or("DEFAULT").to_owned();
    Ok(Some(KerberosService { login, rules }))
}

/// The principal and the keytab in a listener's `sasl.jaas.config`.
fn read_listener_login(config: &str, file: &Properties) -> Result<KeytabLogin, ConfigError> {
    let module = jaas::parse(config)?;
    let keytab_login = login(&module, file)?;

    // Kafka's controllers inherit this setting at the hand-over, and can't accept tickets without these two options.
    for name in ["useKeyTab", "storeKey"] {
        let is_enabled = module.options.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        if !is_enabled {
            return Err(ConfigError::new(format!("{name}=true is missing")));
        }
    }
    Ok(keytab_login)
}

/// The listeners for which a file has a keytab, by name in upper case.
pub fn kerberos_listeners(file: &Properties) -> BTreeMap<String, KerberosService> {
    let mut all = BTreeMap::new();
    let listeners = file.keys().filter_map(|key| key.strip_circumfix("listener.name.", ".gssapi.sasl.jaas.config"));
    for listener in listeners {
        // Errors are ignored, because a broker's file may have unusable login modules for listeners that the
        // controllers lack.
        if let Ok(Some(service)) = service(file, listener) {
            all.insert(listener.to_uppercase(), service);
        }
    }
    all
}
