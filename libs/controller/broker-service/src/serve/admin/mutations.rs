//! Tracks how much of its quota for creating and deleting partitions each client has left, in token buckets.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use decisions::mutation_quota::{MutationBucket, QuotaSharers, mutation_rate};
use kafka_common::{ApiError, KafkaError};
use kafka_wire::server::RequestCaller;
use metadata_core::image::MetadataImage;
use parking_lot::{Mutex, MutexGuard};

/// Once there are this many buckets, the full ones are removed, because a new bucket starts out full anyway.
const BUCKETS_BEFORE_TIDYING: usize = 1000;

/// The buckets of all clients, kept while this controller runs.
pub(super) struct MutationBuckets {
    /// The time in which a bucket fills up: `controller.quota.window.num` times `controller.quota.window.size.seconds`.
    burst: Duration,
    started_at: Instant,
    /// Each bucket, with the rate at which it was last filled.
    buckets: Mutex<BTreeMap<QuotaSharers, (f64, MutationBucket)>>,
}

impl MutationBuckets {
    pub(super) fn new(burst: Duration) -> Self {
        Self { burst, started_at: Instant::now(), buckets: Mutex::default() }
    }

    /// The quota for one request. `knows_throttling_error` says whether its version has THROTTLING_QUOTA_EXCEEDED.
    /// Such a client is refused if it exceeds its quota; an older one is served, but asked to wait.
    pub(super) fn quota_for(
        &self,
        image: &MetadataImage,
        caller: &RequestCaller,
        knows_throttling_error: bool,
    ) -> RequestQuota<'_> {
        let quota = mutation_rate(image, &caller.principal.name, &caller.client_id);
        RequestQuota { buckets: self, quota, knows_throttling_error, charged: Mutex::default() }
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<QuotaSharers, (f64, MutationBucket)>> {
        // This lock is not poisoned by a panic: a slightly wrong quota is better than no response.
        self.buckets.lock()
    }
}

/// What a request was charged, and how long its client must wait.
#[derive(Debug, Clone, Copy, Default)]
struct QuotaCharge {
    partitions: usize,
    exhausted_for: Duration,
}

/// The quota of a request's client.
pub(super) struct RequestQuota<'a> {
    buckets: &'a MutationBuckets,
    quota: Option<(QuotaSharers, f64)>,
    knows_throttling_error: bool,
    charged: Mutex<QuotaCharge>,
}

impl RequestQuota<'_> {
    /// Refunds what was charged, because the decision was not final.
    pub(super) fn refund(&self) {
        let charged = std::mem::take(&mut *self.charged());
        if let Some((sharers, _)) = &self.quota
            && let Some((_, bucket)) = self.buckets.locked().get_mut(sharers)
        {
            bucket.put_back(charged.partitions);
        }
    }

    /// Charges this many partitions.
    ///
    /// # Errors
    /// THROTTLING_QUOTA_EXCEEDED: the quota is exhausted, and the client knows the error.
    pub(super) fn charge(&self, partitions: usize) -> Result<(), ApiError> {
        let Some((sharers, rate)) = &self.quota else { return Ok(()) };
        let burst = self.buckets.burst;
        let now = self.buckets.started_at.elapsed();

        let mut buckets = self.buckets.locked();
        if buckets.len() >= BUCKETS_BEFORE_TIDYING && !buckets.contains_key(sharers) {
            buckets.retain(|_, (rate, bucket)| !bucket.fill(*rate, burst, now));
        }
        let (last_rate, bucket) =
            buckets.entry(sharers.clone()).or_insert_with(|| (*rate, MutationBucket::full(*rate, burst, now)));
        *last_rate = *rate;
        bucket.fill(*rate, burst, now);

        let mut charged = self.charged();
        let exhausted_for = bucket.exhausted_for(*rate);
        if self.knows_throttling_error && !exhausted_for.is_zero() {
            charged.exhausted_for = exhausted_for;
            let why = format!(
                "{partitions} partitions exceed the quota controller_mutation_rate: try again in {} ms",
                exhausted_for.as_millis()
            );
            return Err(ApiError::new(KafkaError::ThrottlingQuotaExceeded, why));
        }

        bucket.take(partitions);
        charged.partitions += partitions;
        if !self.knows_throttling_error {
            charged.exhausted_for = bucket.exhausted_for(*rate);
        }
        Ok(())
    }

    /// How long the client should wait, for the response.
    pub(super) fn throttle_time_ms(&self) -> i32 {
        i32::try_from(self.charged().exhausted_for.as_millis()).unwrap_or(i32::MAX)
    }

    fn charged(&self) -> MutexGuard<'_, QuotaCharge> {
        self.charged.lock()
    }
}

#[cfg(test)]
mod tests {
    use decisions::quotas::{QuotaAlteration, alter};
    use decisions::review::NoReview;
    use decisions::testkit::{image, then};
    use kafka_common::KafkaPrincipal;
    use metadata_core::record::ZkMigrationState;

    use super::*;

    fn caller(user: &str) -> RequestCaller {
        let address = "127.0.0.1:1".parse().unwrap();
        RequestCaller {
            address,
            principal: KafkaPrincipal::user(user),
            token_authenticated: false,
            client_id: "app".into(),
        }
    }

    /// Two partitions in a hundred thousand seconds, so that no quota fills up during a test.
    fn limited() -> (MetadataImage, MutationBuckets) {
        let empty = image(ZkMigrationState::Migration, []);
        let slow = QuotaAlteration {
            entity: vec![("user".to_owned(), Some("ann".to_owned()))].into_iter().collect(),
            ops: vec![("controller_mutation_rate".to_owned(), Some(0.00002))],
        };
        (then(&empty, &alter(&empty, &[slow], &NoReview).records), MutationBuckets::new(Duration::from_secs(500_000)))
    }

    #[test]
    fn who_knows_the_error_is_refused_once_the_quota_is_used_up() {
        let (image, buckets) = limited();
        let ann = buckets.quota_for(&image, &caller("ann"), true);
        ann.charge(30).unwrap();
        assert_eq!(ann.throttle_time_ms(), 0, "one request may go below");
        assert_eq!(ann.charge(1).unwrap_err().error, KafkaError::ThrottlingQuotaExceeded);
        assert!(ann.throttle_time_ms() > 0);
        assert!(buckets.quota_for(&image, &caller("ann"), true).charge(1).is_err(), "other requests share it");
        buckets.quota_for(&image, &caller("bob"), true).charge(1_000_000).unwrap();
    }

    #[test]
    fn who_does_not_know_the_error_is_asked_to_wait() {
        let (image, buckets) = limited();
        let ann = buckets.quota_for(&image, &caller("ann"), false);
        ann.charge(30).unwrap();
        ann.charge(30).unwrap();
        assert!(ann.throttle_time_ms() > 0);
    }

    #[test]
    fn what_is_decided_anew_is_charged_once() {
        let (image, buckets) = limited();
        let ann = buckets.quota_for(&image, &caller("ann"), true);
        for _ in 0..5 {
            ann.refund();
            ann.charge(9).unwrap();
        }
        buckets.quota_for(&image, &caller("ann"), true).charge(1).unwrap();
    }
}
