//! Changes a second through the library, without hooks and with a placer, a policy and a feed.
//!
//! `cargo bench -p fleet --bench hooks [-- SECONDS]`. Two clusters take turns in short rounds, and the result is the median of
//! the rounds' ratios, because one stall of the disk would decide a mean. The logs are in the temporary folder.

#![expect(clippy::print_stdout, reason = "the figures are its result")]

mod client;
mod cluster;

use std::error::Error;
use std::time::{Duration, Instant};

use self::cluster::BenchCluster;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// The time for one row.
const SECONDS_DEFAULT: u64 = 20;
const CONTROLLER_COUNTS: [usize; 2] = [3, 1];
/// A broker forwards one request at a time, so these are also numbers of brokers.
const CLIENT_COUNTS: [usize; 2] = [1, 8];

#[tokio::main]
async fn main() -> Result<()> {
    let seconds = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(SECONDS_DEFAULT);
    println!("controllers  clients  without hooks  with hooks  ratio  quartiles");
    for controllers in CONTROLLER_COUNTS {
        let mut plain = BenchCluster::start(controllers, false).await?;
        let mut hooked = BenchCluster::start(controllers, true).await?;
        for clients in CLIENT_COUNTS {
            let mut rounds = Vec::new();
            let start = Instant::now();
            while rounds.is_empty() || start.elapsed() < Duration::from_secs(seconds) {
                let without = plain.measure_round(clients).await?;
                rounds.push((without, hooked.measure_round(clients).await?));
                let with = hooked.measure_round(clients).await?;
                rounds.push((plain.measure_round(clients).await?, with));
            }
            let [_, without, _] = find_quartiles(rounds.iter().map(|(without, _)| *without));
            let [_, with, _] = find_quartiles(rounds.iter().map(|(_, with)| *with));
            let [low, ratio, high] = find_quartiles(rounds.iter().map(|(without, with)| with / without));
            println!(
                "{controllers:11}  {clients:7}  {without:11.0}/s  {with:8.0}/s  {ratio:.3}  {low:.2} to {high:.2}"
            );
        }
    }
    Ok(())
}

fn find_quartiles(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut sorted = Vec::from_iter(values);
    sorted.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarters| sorted[sorted.len() * quarters / 4])
}
