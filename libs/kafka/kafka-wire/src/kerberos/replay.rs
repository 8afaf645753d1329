//! Recognizes a login that was recorded and is sent again (RFC 4120, 3.2.3).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use metadata_core::foreign_text::SECURITY_LOG;
use metadata_core::message_code::MessageCode;
use sha2::{Digest as _, Sha256};

/// The cache is full at this many authenticators: 3,000 logins a second for five minutes.
const FULL: usize = 1_000_000;

/// Once the cache is full, only principals with this many entries are refused. So a user who fills it can't lock the
/// brokers out.
const PER_PRINCIPAL_MAX_WHEN_FULL: usize = 1_000;

/// Entries stay this many seconds longer, because another thread may have read the clock before this one.
const GRACE_SECONDS: i64 = 60;

type AuthenticatorDigest = [u8; 32];

/// The authenticators that were accepted, and are still valid.
#[derive(Debug)]
pub(super) struct ReplayCache {
    /// Maps each authenticator's expiry (in seconds) and digest to the digest of its principal's name.
    seen: BTreeMap<(i64, AuthenticatorDigest), AuthenticatorDigest>,
    /// The number of entries in `seen` for each principal.
    counts: BTreeMap<AuthenticatorDigest, usize>,
    /// The number of entries at which the cache counts as full.
    full: usize,
}

impl ReplayCache {
    pub(super) const fn new() -> Self {
        Self { seen: BTreeMap::new(), counts: BTreeMap::new(), full: FULL }
    }

    /// Records an `encrypted` authenticator, or refuses it if it was used before. Times are in seconds.
    pub(super) fn remember(
        &mut self,
        client: &str,
        encrypted: &[u8],
        valid_until: i64,
        now: i64,
    ) -> Result<(), &'static str> {
        self.forget_before(now - GRACE_SECONDS);
        let client: AuthenticatorDigest = Sha256::digest(client).into();

        let is_full = self.seen.len() >= self.full;
        let has_used_its_share = self.counts.get(&client).is_some_and(|count| *count >= PER_PRINCIPAL_MAX_WHEN_FULL);
        if is_full && has_used_its_share {
            return Err("this principal has logged in too often in the last minutes to recognize a replay");
        }

        let Entry::Vacant(vacant) = self.seen.entry((valid_until, Sha256::digest(encrypted).into())) else {
            tracing::info!(target: SECURITY_LOG, code = %MessageCode::LoginReplayed, "a Kerberos login was replayed");
            return Err("the message is a replay");
        };
        vacant.insert(client);
        *self.counts.entry(client).or_default() += 1;
        Ok(())
    }

    fn forget_before(&mut self, time: i64) {
        while let Some(oldest) = self.seen.first_entry().filter(|entry| entry.key().0 < time) {
            if let Entry::Occupied(mut count) = self.counts.entry(oldest.remove()) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_who_fills_the_cache_locks_out_no_other() {
        let mut cache = ReplayCache { full: 2 * PER_PRINCIPAL_MAX_WHEN_FULL, ..ReplayCache::new() };
        let accepted = (0..3 * PER_PRINCIPAL_MAX_WHEN_FULL)
            .filter(|at| cache.remember("eve", &at.to_be_bytes(), 300, 0).is_ok())
            .count();
        assert_eq!(accepted, 2 * PER_PRINCIPAL_MAX_WHEN_FULL);
        assert_eq!(cache.remember("kafka/one", b"first", 300, 0), Ok(()));
        assert_eq!(cache.remember("kafka/one", b"first", 300, 300 + GRACE_SECONDS), Err("the message is a replay"));
        assert_eq!(cache.remember("eve", b"later", 700, 301 + GRACE_SECONDS), Ok(()));
        assert_eq!((cache.seen.len(), cache.counts.len()), (1, 1));
    }
}
