//! Whether brokers in KRaft mode will be able to follow a broker that runs without migration settings. A broker with
//! migration settings announces its `inter.broker.protocol.version`, which must equal the metadata version.

use std::time::Duration;

use kafka_protocol::messages::{ApiKey, ApiVersionsRequest};
use metadata_core::brokers::BrokerListener;
use metadata_core::id::NodeId;
use metadata_core::image::Endpoint;
use metadata_core::metadata_version::MetadataVersion;
use tokio::time::timeout;

use super::ask::ask_broker;
use super::link::Link;
use super::security::ChannelSecurity;
use super::trouble::Trouble;

/// The version of Fetch that followers send, from which metadata version on (`MetadataVersion.fetchRequestVersion`).
/// They don't check first which versions the leader supports.
const FETCH: [(&str, i16); 3] = [("3.9-IV0", 17), ("3.7-IV4", 16), ("3.5-IV1", 15)];

/// A preview does not wait any longer.
const ASKED_WITHIN: Duration = Duration::from_secs(3);

/// Every broker supports this version.
const API_VERSIONS_VERSION: i16 = 0;

fn fetch_version(metadata: MetadataVersion) -> i16 {
    let since = |name: &str| name.parse::<MetadataVersion>().is_ok_and(|since| metadata >= since);
    FETCH.iter().find(|(name, _)| since(name)).map_or(0, |(_, version)| *version)
}

/// Whether brokers in KRaft mode can follow a broker without migration settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Followable {
    /// At the requested metadata version.
    Yes,
    /// Not at that one, but up to this one.
    UpTo(MetadataVersion),
    /// Not at any metadata version with which a migration can begin.
    Never,
}

impl Followable {
    /// For a leader that supports Fetch up to this version.
    fn of(metadata: MetadataVersion, known: i16) -> Self {
        if fetch_version(metadata) <= known {
            return Self::Yes;
        }
        let fits = |version: &MetadataVersion| {
            version.is_production() && version.supports_zk_migration_start() && fetch_version(*version) <= known
        };
        MetadataVersion::all().rfind(fits).map_or(Self::Never, Self::UpTo)
    }
}

/// What to do if a leader supports Fetch only up to this version, but followers send a newer one.
fn advice(metadata: MetadataVersion, known: i16) -> Option<String> {
    let sent = fetch_version(metadata);
    let why =
        format!("it supports Fetch up to version {known}, but at metadata version {metadata} followers send {sent}");
    match Followable::of(metadata, known) {
        Followable::Yes => None,
        Followable::UpTo(fitting) => {
            Some(format!("{why}: start the controllers on new directories, with zk2kraft.metadata.version={fitting}"))
        }
        Followable::Never => Some(format!("{why}: its release is too old to be taken over")),
    }
}

/// Asks a broker at this address which requests it supports, which needs no authentication. `None` if it does not
/// answer, for example because the listener uses TLS. No other request is sent.
pub async fn ask_if_followable(address: &BrokerListener, metadata: MetadataVersion) -> Option<Followable> {
    let port = u16::try_from(address.port).ok()?;
    let endpoint = Endpoint { host: address.host.clone()?, port, security_protocol: 0 };
    let security = ChannelSecurity::default();
    let request = ApiVersionsRequest::default();
    let asked = ask_broker(&endpoint, &security, NodeId::NONE, &request, API_VERSIONS_VERSION);
    let answer = timeout(ASKED_WITHIN, asked).await.ok()?.ok()?;
    let fetch = answer.api_keys.iter().find(|api| api.api_key == ApiKey::Fetch as i16)?;
    Some(Followable::of(metadata, fetch.max_version))
}

/// Asks a broker which requests it supports.
pub(super) async fn can_follow(link: &mut Link, own: NodeId, metadata: MetadataVersion) -> Result<(), Trouble> {
    let answer = link.ask(&ApiVersionsRequest::default(), API_VERSIONS_VERSION, own).await?;
    if answer.error_code != 0 {
        return Err(Trouble::Passing(format!("it responds to ApiVersions with error {}", answer.error_code)));
    }
    let fetch = answer.api_keys.iter().find(|api| api.api_key == ApiKey::Fetch as i16);
    advice(metadata, fetch.map_or(0, |api| api.max_version)).map_or(Ok(()), |why| Err(Trouble::Refused(why)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The Fetch versions of 3.4 to 3.9 (`FetchRequest.json` of each branch), and the newest metadata version that
    /// fits.
    #[test]
    fn each_line_is_followed_at_a_metadata_version_that_it_understands() {
        for (known, newest) in [(15, "3.7-IV3"), (16, "3.8-IV0"), (17, "3.9-IV0")] {
            for version in MetadataVersion::all().filter(|version| version.is_production()) {
                let fits = version <= newest.parse().unwrap();
                let advice = advice(version, known);
                assert_eq!(advice.is_none(), fits, "{version}: {advice:?}");
                assert!(advice.is_none_or(|advice| advice.ends_with(&format!("zk2kraft.metadata.version={newest}"))));
            }
        }
        assert!(advice(MetadataVersion::V3_9_IV0, 14).unwrap().ends_with("too old to be taken over"));
    }
}
