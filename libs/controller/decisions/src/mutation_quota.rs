//! Limits how fast a client may create and delete partitions (KIP-599, `ControllerMutationQuotaManager`).

use std::time::Duration;

use kafka_common::ApiError;
use metadata_core::image::{MetadataImage, QuotaEntity};

/// The quota's name. Its value is partitions per second.
const MUTATION_RATE: &str = "controller_mutation_rate";

/// The type of an entity and its name, `None` for the default of that type.
type EntityComponent<'a> = (&'a str, Option<&'a str>);

/// Charges partitions to a client's quota before a topic is created, extended or deleted; refuses once the quota is
/// exhausted.
pub type MutationCharge<'a> = &'a (dyn Fn(usize) -> Result<(), ApiError> + Sync);

/// The charge for clients without a quota.
///
/// # Errors
/// None.
pub fn charge_nothing(_partitions: usize) -> Result<(), ApiError> {
    Ok(())
}

/// The clients that share a quota: those of a user, those with a client id, or those with both. An empty field matches
/// every client.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaSharers {
    /// The user's name.
    pub user: String,
    /// The client id.
    pub client_id: String,
}

/// A client's quota: partitions per second, and the clients that share it. `None` if it has no limit. The most specific
/// quota counts (`ClientQuotaManager`).
pub fn mutation_rate(image: &MetadataImage, user: &str, client_id: &str) -> Option<(QuotaSharers, f64)> {
    const USER: &str = "user";
    const CLIENT: &str = "client-id";
    let named_user = (USER, Some(user));
    let any_user = (USER, None);
    let named_client = (CLIENT, Some(client_id));
    let any_client = (CLIENT, None);

    let per_user_and_client = (user, client_id);
    let per_user = (user, "");
    let per_client = ("", client_id);

    // Kafka's order of precedence. Each level has a quota entity, and the user and client id that share its quota.
    type Level<'a> = (&'a [EntityComponent<'a>], (&'a str, &'a str));
    let levels: [Level<'_>; 8] = [
        (&[named_user, named_client], per_user_and_client),
        (&[named_user, any_client], per_user_and_client),
        (&[named_user], per_user),
        (&[any_user, named_client], per_user_and_client),
        (&[any_user, any_client], per_user_and_client),
        (&[any_user], per_user),
        (&[named_client], per_client),
        (&[any_client], per_client),
    ];

    levels.into_iter().find_map(|(entity, (user, client_id))| {
        let quotas = image.quotas().get(&QuotaEntity::of(entity.iter().copied()))?;
        let rate = quotas.get(MUTATION_RATE)?.0;
        Some((QuotaSharers { user: user.to_owned(), client_id: client_id.to_owned() }, rate))
    })
}

/// What remains of a quota (`TokenBucket`): it fills at the quota's rate, holds at most what accumulates in `burst`, and
/// can go below zero.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MutationBucket {
    partitions: f64,
    filled_at: Duration,
}

impl MutationBucket {
    /// A full bucket. `now` is the time since any fixed moment.
    pub fn full(rate: f64, burst: Duration, now: Duration) -> Self {
        Self { partitions: rate * burst.as_secs_f64(), filled_at: now }
    }

    /// Adds what has accumulated. Returns whether the bucket is full.
    pub fn fill(&mut self, rate: f64, burst: Duration, now: Duration) -> bool {
        let full = rate * burst.as_secs_f64();
        let gained = rate * now.saturating_sub(self.filled_at).as_secs_f64();
        *self = Self { partitions: full.min(self.partitions + gained), filled_at: now };
        self.partitions >= full
    }

    /// Takes this many partitions, even if there are fewer.
    pub fn take(&mut self, partitions: usize) {
        self.partitions -= partitions as f64;
    }

    /// Returns partitions that were charged but not used.
    pub fn put_back(&mut self, partitions: usize) {
        self.partitions += partitions as f64;
    }

    /// How long it takes to get back to zero; zero if it is not below.
    pub fn exhausted_for(&self, rate: f64) -> Duration {
        let seconds = (-self.partitions / rate).max(0.0);
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::record::ZkMigrationState;

    use super::*;
    use crate::quotas::{QuotaAlteration, alter};
    use crate::testkit::{image, then};

    #[test]
    fn the_most_specific_quota_counts() {
        let empty = image(ZkMigrationState::Migration, []);
        let of = |parts: &[EntityComponent<'_>], rate: f64| QuotaAlteration {
            entity: parts.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned))).collect(),
            ops: vec![(MUTATION_RATE.to_owned(), Some(rate))],
        };
        let ann = ("user", Some("ann"));
        let any_user = ("user", None);
        let app = ("client-id", Some("app"));
        let any_client = ("client-id", None);
        // From the weakest on: each level takes precedence over those before it.
        let levels: [(&[EntityComponent<'_>], (&str, &str)); 8] = [
            (&[any_client], ("", "app")),
            (&[app], ("", "app")),
            (&[any_user], ("ann", "")),
            (&[any_user, any_client], ("ann", "app")),
            (&[any_user, app], ("ann", "app")),
            (&[ann], ("ann", "")),
            (&[ann, any_client], ("ann", "app")),
            (&[ann, app], ("ann", "app")),
        ];
        assert_eq!(mutation_rate(&empty, "ann", "app"), None);
        let mut image = empty;
        for (rate, (entity, (user, client_id))) in (1_u8..).zip(levels) {
            image = then(&image, &alter(&image, &[of(entity, rate.into())], &crate::review::NoReview).records);
            let sharers = QuotaSharers { user: user.into(), client_id: client_id.into() };
            assert_eq!(mutation_rate(&image, "ann", "app"), Some((sharers, rate.into())), "{entity:?}");
        }
        assert_eq!(mutation_rate(&image, "bob", "else").unwrap().1, 4.0);
    }

    #[test]
    fn a_bucket_fills_at_the_rate_up_to_its_burst() {
        let burst = Duration::from_secs(10);
        let second = Duration::from_secs(1);
        let mut bucket = MutationBucket::full(2.0, burst, second);
        bucket.take(30);
        assert_eq!(bucket.exhausted_for(2.0), 5 * second);
        assert!(!bucket.fill(2.0, burst, 5 * second));
        assert_eq!(bucket.exhausted_for(2.0), second);
        bucket.put_back(2);
        assert_eq!(bucket.exhausted_for(2.0), Duration::ZERO);
        assert!(bucket.fill(2.0, burst, 15 * second));
        assert!(bucket.fill(2.0, burst, 99 * second));
        bucket.take(21);
        assert_eq!(bucket.exhausted_for(2.0), second / 2, "it held no more than the burst");
    }
}
