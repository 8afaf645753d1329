//! A Kafka client's settings for OAUTHBEARER (KIP-768).

use kafka_config::jaas::{LoginModule, OAUTH_MODULE};
use kafka_config::{ConfigError, Properties};
use metadata_core::secret::Secret;

use crate::client::{OAuthLogin, TokenProvider, TokenSource};

const HANDLER: &str = "sasl.login.callback.handler.class";
const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const URL_ENCODE: &str = "sasl.oauthbearer.header.urlencode";
/// From Kafka 4.1 on these three take precedence over the options of the login module (KIP-1139).
const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";
const SCOPE: &str = "sasl.oauthbearer.scope";

/// The supported settings. The two claim names are accepted and ignored, because Kafka's clients use them only for
/// logging.
pub(super) const SUPPORTED_KEYS: [&str; 8] = [
    HANDLER,
    URL,
    URL_ENCODE,
    CLIENT_ID,
    CLIENT_SECRET,
    SCOPE,
    "sasl.oauthbearer.sub.claim.name",
    "sasl.oauthbearer.scope.claim.name",
];

pub(super) fn login(module: &LoginModule, file: &Properties) -> Result<OAuthLogin, ConfigError> {
    let setting = |key: &str| file.get_resolved(key).map_err(ConfigError::new);
    if module.class != OAUTH_MODULE {
        return Err(ConfigError::new(format!("sasl.jaas.config: OAUTHBEARER needs the login module {OAUTH_MODULE}")));
    }
    if setting(HANDLER)?.is_some_and(|class| !class.starts_with("org.apache.kafka.")) {
        return Err(ConfigError::new(format!(
            "{HANDLER} is a Java class that a controller can't load: remove it, and set {URL}"
        )));
    }

    let url = setting(URL)?.ok_or_else(|| {
        ConfigError::new(format!("{URL} is missing: set it to the provider's token endpoint, or to file:PATH"))
    })?;
    let extensions = module
        .options
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("extension_")?.to_owned(), Secret::new(value))));
    let source = match url.strip_prefix("file:") {
        Some(path) => TokenSource::File(path.strip_prefix("//").unwrap_or(path).into()),
        None => TokenSource::Provider(read_provider(url, module, file)?),
    };
    Ok(OAuthLogin { source, extensions: extensions.collect() })
}

fn read_provider(url: &str, module: &LoginModule, file: &Properties) -> Result<TokenProvider, ConfigError> {
    let setting = |key: &str| file.get_resolved(key).map_err(ConfigError::new);
    let option = |name: &str| module.options.get(name).map(String::as_str);
    let is_encoded = setting(URL_ENCODE)?.is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let credential = |key: &str, name: &str| -> Result<String, ConfigError> {
        let value = setting(key)?
            .or(option(name))
            .ok_or_else(|| ConfigError::new(format!("sasl.jaas.config: {name} is missing")))?;
        if is_encoded { Ok(form_urlencoded::byte_serialize(value.as_bytes()).collect()) } else { Ok(value.to_owned()) }
    };

    for (name, value) in module.options.iter().filter(|(name, _)| name.starts_with("ssl.")) {
        let is_pem_type = name == "ssl.truststore.type" && value.eq_ignore_ascii_case("PEM");
        let is_supported = name == "ssl.truststore.location" || is_pem_type;
        if !is_supported {
            return Err(ConfigError::new(format!(
                "sasl.jaas.config: {name} is not supported: name a PEM file with the provider's authorities in ssl.truststore.location"
            )));
        }
    }

    Ok(TokenProvider {
        url: url.to_owned(),
        client_id: credential(CLIENT_ID, "clientId")?,
        client_secret: Secret::new(credential(CLIENT_SECRET, "clientSecret")?),
        scope: setting(SCOPE)?.or(option("scope")).map(str::to_owned),
        authorities: option("ssl.truststore.location").map(Into::into),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(options: &str, file: &str) -> Result<TokenSource, ConfigError> {
        let module = kafka_config::jaas::parse(&format!("{OAUTH_MODULE} required {options};")).unwrap();
        login(&module, &Properties::parse(file).unwrap()).map(|login| login.source)
    }

    #[test]
    fn tokens_come_from_where_kafkas_clients_get_them() {
        for url in ["file:/run/token", "file:///run/token"] {
            assert_eq!(read("", &format!("{URL}={url}")), Ok(TokenSource::File("/run/token".into())));
        }
        let account = r#"clientId="a" clientSecret="b+c""#;
        for (more, secret) in
            [(String::new(), "b+c"), (format!("{URL_ENCODE}=true"), "b%2Bc"), (format!("{CLIENT_SECRET}=d"), "d")]
        {
            let Ok(TokenSource::Provider(provider)) = read(account, &format!("{URL}=https://p/t\n{more}")) else {
                panic!("{more}")
            };
            assert_eq!((&provider.client_id[..], provider.client_secret.expose()), ("a", secret));
        }
    }

    #[test]
    fn what_a_controller_can_not_do_is_named() {
        let url = format!("{URL}=https://p/t");
        for (options, file, part) in [
            (r#"unsecuredLoginStringClaim_sub="admin""#, "", "endpoint.url is missing"),
            (r#"clientSecret="hunter2""#, &url, "clientId is missing"),
            (r#"ssl.keystore.password="hunter2""#, &url, "ssl.keystore.password is not supported"),
            ("", &format!("{url}\n{HANDLER}=io.example.Own"), "can't load"),
        ] {
            let why = read(options, file).unwrap_err();
            assert!(why.to_string().contains(part) && !why.to_string().contains("hunter2"), "{why}");
        }
    }
}
