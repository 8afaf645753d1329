//! Caches the image in a `sled` database, so that opening the log does not require loading a snapshot and replaying the
//! log after it.
//!
//! The cache is never the only copy, because sled's flush is not an fsync, and a flipped byte can make sled panic, even
//! while opening. So sled runs on a thread of its own, where every call is guarded. After any failure, the folder is
//! set aside as `cache.damaged-N` (only one is kept), the cache is rebuilt, and a warning is logged. Sled's own threads
//! can also end unnoticed, and a call then blocks for ever. Therefore callers wait only for a limited time, and then go
//! on without the cache. Everything that is read is verified: each value against its checksum, and the image against
//! the log, where the batch that ends at the image's position must be the one that was recorded.
//!
//! The cache is written in the background after snapshots, and at a clean shutdown; an append never waits for it.
//!
//! An image is stored as a database of values with many records each, because one key per record is six times slower.
//! Each new image goes into a new database, which then replaces the old one. If the same database is written
//! repeatedly, sled keeps files of images that were replaced long ago, and eventually panics.

mod error;
mod set_aside;
mod tree;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fs, io};

use self::error::CacheError;
use metadata_core::id::{Offset, Position, TimestampMs};
use metadata_core::image::MetadataImage;
use parking_lot::Mutex;

use self::tree::CacheDatabase;

/// Identifies the batch that ends where an image does: its time and checksum.
pub(crate) type BatchMark = (TimestampMs, u32);

/// The cache. Dropping it ends its thread after the current operation.
#[derive(Debug)]
pub(crate) struct ImageCache {
    commands: mpsc::Sender<CacheCommand>,
    thread: Mutex<Option<CacheThread>>,
    /// How long to wait for an answer of the thread.
    wait_max: Duration,
    /// The end of the cached image if it belongs to the log (exclusive), otherwise [`NOTHING_CACHED`].
    cached_end_offset: AtomicI64,
}

/// The thread that calls sled.
#[derive(Debug)]
struct CacheThread {
    handle: JoinHandle<()>,
    /// Disconnected when the thread ends, because joining a thread has no timeout.
    ended: mpsc::Receiver<()>,
}

/// The value of `cached_end_offset` while no image of this log is cached.
const NOTHING_CACHED: i64 = -1;

/// How long to wait for the thread. It is longer than writing the largest image takes on a slow disk.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The message for a thread that did not answer.
fn timeout_message(wait_max: Duration) -> String {
    format!("the cache did not answer within {} s and is not used", wait_max.as_secs())
}

/// Waits for an answer of the thread.
fn receive<T>(answered: &mpsc::Receiver<T>, wait_max: Duration) -> Result<T, CacheError> {
    answered.recv_timeout(wait_max).map_err(|error| match error {
        mpsc::RecvTimeoutError::Timeout => CacheError::new(timeout_message(wait_max)),
        mpsc::RecvTimeoutError::Disconnected => CacheError::new("the thread of the cache ended"),
    })
}

/// An image that is at most this many records ahead of the cached one is not stored, because replaying them takes
/// almost no time.
const MIN_RECORDS_BETWEEN_STORES: i64 = 10_000;

enum CacheCommand {
    Load { latest: Offset, answer: mpsc::Sender<Result<Option<CachedImage>, CacheError>> },
    Store(Box<MetadataImage>, BatchMark),
    Close,
}

/// A cached image and the mark of the batch that must end at its position.
struct CachedImage {
    image: MetadataImage,
    mark: BatchMark,
}

impl ImageCache {
    /// Opens the cache in the folder `dir`, which is created if necessary. Returns the cache, or `None` if none can be
    /// used, and a description of what was wrong, if anything. `guard` is dropped when the cache's thread ends.
    pub(crate) fn open(dir: &Path, guard: impl Send + 'static) -> (Option<Self>, Option<String>) {
        Self::open_with_timeout(dir, guard, WAIT_MAX)
    }

    fn open_with_timeout(dir: &Path, guard: impl Send + 'static, wait_max: Duration) -> (Option<Self>, Option<String>) {
        let (commands, receiver) = mpsc::channel();
        let (opened, open_result) = mpsc::channel();
        let (running, ended) = mpsc::channel::<()>();
        let dir = dir.to_owned();

        let run = move || {
            // A database that a crash left half written is useless. If removing it fails, the next write reports that.
            let _ = remove_folder(&dir.with_extension("new"));
            let (database, trouble) = open_or_rebuild(&dir);
            let usable = database.is_some();
            // The caller of `open` waits for this answer.
            let _ = opened.send((usable, trouble));
            if let Some(database) = database {
                CacheWorker { dir, database: Some(database) }.run(&receiver);
            }
            drop(guard);
            drop(running);
        };

        let thread = match std::thread::Builder::new().name("kraft-cache".to_owned()).spawn(run) {
            Ok(handle) => CacheThread { handle, ended },
            Err(error) => return (None, Some(format!("can't start the cache's thread: {error}"))),
        };
        match receive(&open_result, wait_max) {
            Ok((true, trouble)) => (Some(Self::of(commands, thread, wait_max)), trouble),
            Ok((false, trouble)) => (None, trouble),
            Err(trouble) => {
                tracing::warn!("{trouble}");
                (None, Some(trouble.to_string()))
            }
        }
    }

    fn of(commands: mpsc::Sender<CacheCommand>, thread: CacheThread, wait_max: Duration) -> Self {
        Self { commands, thread: Mutex::new(Some(thread)), wait_max, cached_end_offset: AtomicI64::new(NOTHING_CACHED) }
    }

    /// The cached image, if it ends at or before `latest` (exclusive end) and belongs to this log. To check the latter,
    /// `mark_of` must return the mark of the log's batch that ends at a position.
    ///
    /// # Errors
    /// What was wrong. The cache is then empty, or does not answer.
    pub(crate) fn load(
        &self,
        latest: Offset,
        mark_of: impl Fn(Position) -> Option<BatchMark>,
    ) -> Result<Option<MetadataImage>, CacheError> {
        let (answer, answered) = mpsc::channel();
        // If the command can't be sent, `answer` is dropped with it, so the wait below ends with an error.
        let _ = self.commands.send(CacheCommand::Load { latest, answer });
        let loaded = receive(&answered, self.wait_max)??;
        // An image of another log, for example after a directory was restored, can't be used, but it is not damaged
        // either.
        let loaded = loaded.filter(|loaded| mark_of(loaded.image.position()) == Some(loaded.mark));
        if let Some(loaded) = &loaded {
            self.cached_end_offset.store(loaded.image.position().end_offset.0, Ordering::Relaxed);
        }
        Ok(loaded.map(|loaded| loaded.image))
    }

    /// Stores an image in the background, unless the cached one is almost as new. `mark` identifies the batch that ends
    /// at its position.
    pub(crate) fn store(&self, image: MetadataImage, mark: BatchMark) {
        let end = image.position().end_offset.0;
        let cached_end = self.cached_end_offset.swap(end, Ordering::Relaxed);
        let almost_as_new = cached_end..cached_end.saturating_add(MIN_RECORDS_BETWEEN_STORES);
        if cached_end >= 0 && almost_as_new.contains(&end) {
            self.cached_end_offset.store(cached_end, Ordering::Relaxed);
            return;
        }
        // Without its thread there is no cache, so there is nothing to store.
        let _ = self.commands.send(CacheCommand::Store(Box::new(image), mark));
    }

    /// Waits until everything stored so far is written, and ends the thread. Images that are stored later are lost. A
    /// thread that does not end in time is left running.
    pub(crate) fn close(&self) {
        let thread = self.thread.lock().take();
        let _ = self.commands.send(CacheCommand::Close);
        let Some(CacheThread { handle, ended }) = thread else { return };
        if ended.recv_timeout(self.wait_max) == Err(mpsc::RecvTimeoutError::Timeout) {
            let trouble = timeout_message(self.wait_max);
            tracing::warn!("{trouble}; the data directory stays locked until this process ends");
            return;
        }
        // Panics on this thread come from sled and have been handled.
        let _ = handle.join();
    }
}

/// Runs a function that calls sled, and turns a panic into an error.
fn catch_sled_panic<T>(call: impl FnOnce() -> Result<T, CacheError>) -> Result<T, CacheError> {
    let caught = std::panic::catch_unwind(std::panic::AssertUnwindSafe(call));
    caught.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
        Err(CacheError::new(format!("sled panicked: {}", text.unwrap_or_else(|| "without a message".to_owned()))))
    })
}

/// How many times, and at which interval, to retry a folder that is still in use. sled releases its lock only some time
/// after the database was dropped.
const IN_USE_TRIES: u32 = 40;
const IN_USE_WAIT: Duration = Duration::from_millis(50);

/// Opens the database; if that fails, sets the folder aside and creates a new one. A folder that is in use is left
/// alone.
fn open_or_rebuild(dir: &Path) -> (Option<CacheDatabase>, Option<String>) {
    for _ in 0..IN_USE_TRIES {
        match catch_sled_panic(|| CacheDatabase::open(dir)) {
            Ok(database) => return (Some(database), None),
            Err(reason) if reason.to_string().contains(IN_USE_MESSAGE) => std::thread::park_timeout(IN_USE_WAIT),
            Err(reason) => return rebuild(dir, &reason),
        }
    }
    (None, Some(format!("the cache in {} is not used: it is open elsewhere", dir.display())))
}

/// Sled's message for a database that is open elsewhere.
const IN_USE_MESSAGE: &str = "could not acquire lock";

fn rebuild(dir: &Path, reason: &CacheError) -> (Option<CacheDatabase>, Option<String>) {
    let trouble = match set_aside::set_aside(dir) {
        Ok(aside) => {
            format!(
                "the cache could not be used and is being rebuilt; it was set aside as {}: {reason}",
                aside.display()
            )
        }
        Err(error) => return (None, Some(format!("{error}, and it could not be used: {reason}"))),
    };
    tracing::warn!("{trouble}");
    match catch_sled_panic(|| CacheDatabase::open(dir)) {
        Ok(database) => (Some(database), Some(trouble)),
        Err(again) => (None, Some(format!("{trouble}; and a new one can't be created: {again}"))),
    }
}

struct CacheWorker {
    dir: PathBuf,
    database: Option<CacheDatabase>,
}

impl CacheWorker {
    fn run(mut self, commands: &mpsc::Receiver<CacheCommand>) {
        while let Ok(command) = commands.recv() {
            match command {
                CacheCommand::Load { latest, answer } => {
                    let loaded = self.with_database(|database| database.load(latest));
                    let _ = answer.send(loaded);
                }
                CacheCommand::Store(image, mark) => {
                    if let Err(reason) = self.store(&image, mark) {
                        tracing::warn!("an image was not written into the cache: {reason}");
                    }
                }
                CacheCommand::Close => break,
            }
        }
        self.close();
    }

    /// Closes the database. sled may panic while it closes its files.
    fn close(&mut self) {
        let database = self.database.take();
        let _ = catch_sled_panic(|| {
            drop(database);
            Ok(())
        });
    }

    fn store(&mut self, image: &MetadataImage, mark: BatchMark) -> Result<(), CacheError> {
        let new = self.dir.with_extension("new");
        remove_folder(&new)?;
        if let Err(reason) = catch_sled_panic(|| CacheDatabase::open(&new)?.store(image, mark)) {
            // On a full disk the log needs the space.
            remove_folder(&new)?;
            return Err(reason);
        }
        self.close();
        remove_folder(&self.dir)?;
        fs::rename(&new, &self.dir).map_err(|error| CacheError::new(format!("{}: {error}", new.display())))
    }

    /// Runs `call` on the database. If it fails, the database is set aside, and the error mentions that.
    fn with_database<T>(
        &mut self,
        call: impl FnOnce(&CacheDatabase) -> Result<T, CacheError>,
    ) -> Result<T, CacheError> {
        if self.database.is_none() {
            self.database = open_or_rebuild(&self.dir).0;
        }
        let database = self.database.as_ref().ok_or_else(|| CacheError::new("there is no cache"))?;
        match catch_sled_panic(|| call(database)) {
            Ok(value) => Ok(value),
            Err(reason) => {
                self.close();
                let (database, trouble) = rebuild(&self.dir, &reason);
                self.database = database;
                match trouble {
                    Some(trouble) => Err(CacheError::new(trouble)),
                    None => Err(reason),
                }
            }
        }
    }
}

/// Removes a folder if it exists.
fn remove_folder(dir: &Path) -> Result<(), CacheError> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(CacheError::new(format!("{}: {error}", dir.display())))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
