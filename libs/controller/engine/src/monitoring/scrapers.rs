//! Remembers which clients have scraped the metrics, and what they have seen.
//!
//! Prometheus can tell a hand-over from a failure of all controllers only by their last metrics, which show that the
//! migration is finalized. If `hand-over` follows `finalize` between two scrapes, it would raise a critical alert.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// How long after a scrape the next one is expected: Prometheus' default `scrape_interval` and `scrape_timeout`.
pub(crate) const SCRAPE_EXPECTED_WITHIN: Duration = Duration::from_secs(60 + 10);

/// The clients whose last scrape showed a migration that is not finalized, each with the time of that scrape.
#[derive(Debug, Default)]
pub(crate) struct ScraperTracker(Mutex<BTreeMap<IpAddr, Instant>>);

impl ScraperTracker {
    /// Locks the map, and removes the clients that are no longer expected to scrape again.
    fn lock_and_expire(&self, now: Instant) -> MutexGuard<'_, BTreeMap<IpAddr, Instant>> {
        let mut behind = self.0.lock();
        behind.retain(|_, scraped| now - *scraped < SCRAPE_EXPECTED_WITHIN);
        behind
    }

    /// Records a scrape, and whether its metrics showed that the migration is finalized.
    pub(crate) fn record(&self, client: IpAddr, saw_finalized: bool, now: Instant) {
        let mut behind = self.lock_and_expire(now);
        if saw_finalized {
            behind.remove(&client);
        } else {
            behind.insert(client, now);
        }
    }

    /// How many clients have not seen the finalization, and are expected to scrape again.
    pub(crate) fn behind(&self, now: Instant) -> usize {
        self.lock_and_expire(now).len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scraper_is_waited_for_until_it_has_seen_the_finalization_or_stays_away() {
        /// The second, the client, and whether it saw the finalization.
        type Scrape = (u64, u8, bool);
        let rows: [(&str, &[Scrape], u64, usize); 6] = [
            ("no monitoring", &[], 0, 0),
            ("it scraped before the finalization", &[(0, 1, false)], 65, 1),
            ("and after it", &[(0, 1, false), (60, 1, true)], 65, 0),
            ("one of a pair has seen it", &[(0, 1, false), (5, 2, false), (60, 1, true)], 62, 1),
            ("a single curl", &[(0, 1, false)], 70, 0),
            ("the last scrape counts", &[(0, 1, false), (60, 1, false)], 100, 1),
        ];
        let began = Instant::now();
        let at = |second| began + Duration::from_secs(second);
        for (what, scrapes, second, behind) in rows {
            let scrapers = ScraperTracker::default();
            for (second, client, saw) in scrapes {
                scrapers.record([10, 0, 0, *client].into(), *saw, at(*second));
            }
            assert_eq!(scrapers.behind(at(second)), behind, "{what}");
        }
    }
}
