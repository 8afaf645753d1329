//! A table in SQLite as a `KeyValueStore`. Several processes may open the same file.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use controller::migration::rows::{Error, ErrorKind, KeyValueStore, Result, RowBatch};
use rusqlite::{Connection, OptionalExtension as _, TransactionBehavior};
use tokio::sync::Mutex;

const SCHEMA: &str = "CREATE TABLE IF NOT EXISTS metadata (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID";

/// The table `metadata` in one file.
pub(crate) struct Sqlite(Arc<Mutex<Connection>>);

impl Sqlite {
    /// Opens the file. A new one is private to its owner, because the rows contain credentials.
    pub(crate) fn open(path: impl AsRef<Path>) -> Result<Self, Box<dyn std::error::Error>> {
        // Closing an existing file here would release the locks that SQLite has on it in this process.
        if !path.as_ref().try_exists()? {
            OpenOptions::new().append(true).create(true).mode(0o600).open(&path)?;
        }
        let connection = Connection::open(path)?;
        connection.execute_batch(SCHEMA)?;
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    /// Runs `work` on a thread that may block. After any error, a write may have happened.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T> {
        let failure = || Error::unknown(ErrorKind::Unavailable, "SQLite has failed");
        let mut connection = Arc::clone(&self.0).lock_owned().await;
        let finished = tokio::task::spawn_blocking(move || work(&mut connection)).await;
        finished.map_err(|error| failure().with_source(error))?.map_err(|error| failure().with_source(error))
    }
}

fn select(db: &Connection, key: &str) -> rusqlite::Result<Option<Vec<u8>>> {
    db.query_row("SELECT value FROM metadata WHERE key = ?", [key], |row| row.get(0)).optional()
}

#[async_trait]
impl KeyValueStore for Sqlite {
    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let key = key.to_owned();
        self.run(move |db| select(db, &key)).await
    }

    async fn scan(&self, from: &str, limit: usize) -> Result<Vec<(String, Vec<u8>)>> {
        let parameters = (from.to_owned(), limit as i64);
        self.run(move |db| {
            let mut query = db.prepare("SELECT key, value FROM metadata WHERE key >= ? ORDER BY key LIMIT ?")?;
            query.query_map(parameters, |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
        })
        .await
    }

    async fn commit(&self, batch: RowBatch) -> Result<bool> {
        self.run(move |db| {
            // This takes the lock at once, so that no other process writes between the check and the commit.
            let transaction = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
            if select(&transaction, &batch.condition_key)? != batch.condition_value {
                return Ok(false);
            }
            for key in batch.deletes {
                transaction.execute("DELETE FROM metadata WHERE key = ?", [key])?;
            }
            for row in batch.puts {
                transaction.execute("REPLACE INTO metadata VALUES (?, ?)", row)?;
            }
            transaction.commit()?;
            Ok(true)
        })
        .await
    }
}
