//! An audit log with one line for each commit: its first offset, the offset after it, and its changes.

use std::error::Error;
use std::fs::OpenOptions;
use std::io::{Read as _, Write as _};

use controller::Controller;

pub(crate) async fn follow(controller: Controller, path: String) {
    if let Err(error) = append(controller, &path).await {
        tracing::warn!("the audit log has ended: {error}");
    }
}

async fn append(controller: Controller, path: &str) -> Result<(), Box<dyn Error>> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).open(path)?;
    let mut text = String::new();
    file.read_to_string(&mut text)?;
    // A crash may have cut the last line short. The feed delivers its commit again.
    let (whole_lines, _) = text.split_at(text.rfind('\n').map_or(0, |end| end + 1));
    file.set_len(whole_lines.len() as u64)?;
    let offset = match whole_lines.lines().last() {
        Some(line) => line.split(' ').nth(1).ok_or("its last line has no offset")?.parse()?,
        None => 0,
    };

    let mut feed = controller.changes_from(offset);
    // A handle would keep the controller running, and the feed does not.
    drop(controller);
    loop {
        let commit = feed.next().await?;
        file.write_all(format!("{} {} {:?}\n", commit.offset(), commit.next_offset(), commit.changes()).as_bytes())?;
    }
}
