//! A table of keys and values in memory, which counts its work and fails on request.

use std::collections::BTreeMap;
use std::sync::Arc;

use migration::rows::*;
use parking_lot::{Mutex, MutexGuard};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outage {
    Fails,
    Hangs,
    Panics,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Work {
    pub(crate) calls: usize,
    pub(crate) rows: usize,
    pub(crate) bytes: usize,
}

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) rows: BTreeMap<String, Vec<u8>>,
    pub(crate) work: Work,
    /// What every call does.
    pub(crate) outage: Option<Outage>,
    /// The outage begins after this many commits.
    pub(crate) commits_until_outage: Option<(usize, Outage)>,
    /// How many of the next commits happen without an answer.
    pub(crate) answers_to_lose: usize,
    /// Whether the next commit gets no answer, and is kept in `delayed`.
    pub(crate) delays_next: bool,
    pub(crate) delayed: Option<RowBatch>,
    pub(crate) scans_backwards: bool,
    pub(crate) rows_per_batch_max: Option<usize>,
}

impl Table {
    pub(crate) fn apply(&mut self, batch: RowBatch) -> bool {
        let count = batch.puts.len() + batch.deletes.len();
        assert!(self.rows_per_batch_max.is_none_or(|max| count <= max), "{count} rows in one batch");
        self.work.rows += count;
        self.work.bytes += batch.puts.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        if self.rows.get(&batch.condition_key) != batch.condition_value.as_ref() {
            return false;
        }
        for key in &batch.deletes {
            self.rows.remove(key);
        }
        self.rows.extend(batch.puts);
        true
    }
}

/// Clones are the same table.
#[derive(Clone, Default)]
pub(crate) struct MemoryRows(Arc<Mutex<Table>>);

impl MemoryRows {
    pub(crate) fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock()
    }

    pub(crate) fn open(&self) -> RowStore {
        RowStore::new("rows", self.clone())
    }

    async fn enter(&self) -> Result<()> {
        self.table().work.calls += 1;
        let outage = self.table().outage;
        match outage {
            None => Ok(()),
            Some(Outage::Fails) => Err(Error::not_applied(ErrorKind::Unavailable, "the database is down")),
            Some(Outage::Hangs) => std::future::pending().await,
            Some(Outage::Panics) => panic!("the database's driver has a bug"),
        }
    }
}

#[async_trait]
impl KeyValueStore for MemoryRows {
    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        self.enter().await?;
        let mut table = self.table();
        table.work.rows += 1;
        Ok(table.rows.get(key).cloned())
    }

    async fn scan(&self, from: &str, limit: usize) -> Result<Vec<(String, Vec<u8>)>> {
        self.enter().await?;
        let mut table = self.table();
        // Short pages, so that even a small table has several.
        let found = table.rows.range(from.to_owned()..).take(limit.min(50));
        let mut rows: Vec<_> = found.map(|(key, value)| (key.clone(), value.clone())).collect();
        table.work.rows += rows.len();
        if table.scans_backwards {
            rows.reverse();
        }
        Ok(rows)
    }

    async fn commit(&self, batch: RowBatch) -> Result<bool> {
        self.enter().await?;
        let mut table = self.table();
        let no_answer = Err(Error::unknown(ErrorKind::Unavailable, "the answer was lost"));
        if std::mem::take(&mut table.delays_next) {
            table.delayed = Some(batch);
            return no_answer;
        }
        let is_applied = table.apply(batch);
        match table.commits_until_outage.take() {
            Some((1, outage)) => table.outage = Some(outage),
            Some((left, outage)) => table.commits_until_outage = Some((left - 1, outage)),
            None => {}
        }
        if table.answers_to_lose > 0 {
            table.answers_to_lose -= 1;
            return no_answer;
        }
        Ok(is_applied)
    }

    fn rows_per_batch_max(&self) -> usize {
        self.table().rows_per_batch_max.unwrap_or(10_000)
    }
}
