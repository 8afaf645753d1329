//! Delegation tokens, in the three versions of their JSON format.

use super::json::{JsonBuilder, array, quote};
use super::name::sanitised;
use super::node::{RecordCounts, SeedFamily, SeedNode};
use super::random::SeededRandom;

const HOUR_MS: i64 = 3_600_000;
/// Kafka's default lifetime of a token.
const LIFETIME_MS: i64 = 7 * 24 * HOUR_MS;

struct SeedToken {
    version: i64,
    owner: &'static str,
    /// Written since version 3; before that, the owner was always the requester.
    requester: Option<&'static str>,
    renewers: &'static [&'static str],
    why: Option<&'static str>,
}

const TOKENS: &[SeedToken] = &[
    SeedToken {
        version: 3,
        owner: "User:reporting",
        requester: Some("User:provisioning"),
        renewers: &["User:provisioning", "User:billing"],
        why: None,
    },
    SeedToken { version: 3, owner: "User:billing", requester: Some("User:billing"), renewers: &[], why: None },
];

const AWKWARD_TOKENS: &[SeedToken] = &[
    SeedToken {
        version: 1,
        owner: "User:checkout",
        requester: None,
        renewers: &["User:provisioning"],
        why: Some("version 1, without a requester"),
    },
    SeedToken {
        version: 2,
        owner: "User:user/1@EXAMPLE.COM",
        requester: None,
        renewers: &[],
        why: Some("version 2, without a requester; the owner is encoded"),
    },
    SeedToken {
        version: 3,
        owner: "User:CN=Größe 1,OU=日本,O=Example",
        requester: Some("User:a b+c*d~e%f"),
        renewers: &["User:CN=Größe 1,OU=日本,O=Example"],
        why: Some("principals of several words and bytes, encoded"),
    },
];

/// The znodes of the tokens. `now_ms` is the time of the cluster's frozen state.
pub(super) fn nodes(seed: u64, awkward: bool, now_ms: i64) -> impl Iterator<Item = SeedNode> {
    TOKENS.iter().chain(if awkward { AWKWARD_TOKENS } else { &[] }).enumerate().map(move |(index, token)| {
        let mut random = SeededRandom::of(seed, "delegation token", index as u64);
        let id = random.uuid();
        let issued = now_ms - HOUR_MS * i64::from(random.draw_below(100));
        let json = JsonBuilder::default()
            .number("version", token.version)
            .raw("owner", principal(token.owner))
            .raw("renewers", array(token.renewers.iter().copied().map(principal)))
            .number("issueTimestamp", issued)
            .number("maxTimestamp", issued + LIFETIME_MS)
            .number("expiryTimestamp", issued + 24 * HOUR_MS)
            .text("tokenId", &id);
        let json = match token.requester {
            Some(requester) => json.raw("tokenRequester", principal(requester)),
            None => json,
        };
        SeedNode::new(
            SeedFamily::DelegationTokens,
            format!("/delegation_token/tokens/{id}"),
            json.render_shuffled(&mut random),
        )
        .making(RecordCounts { delegation_token_record: 1, ..Default::default() })
        .awkward(token.why)
    })
}

fn principal(name: &str) -> String {
    quote(&sanitised(name))
}
