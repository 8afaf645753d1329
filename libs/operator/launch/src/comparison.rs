//! Compares a broker's process before and after its restart, to find what it has lost.

use crate::java_options::{is_dropped, parse_size};
use crate::{JavaProcess, file_name, parent};

fn list_numbers(text: &str) -> impl Iterator<Item = u16> {
    text.split(|character: char| !character.is_ascii_digit()).filter_map(|digits| digits.parse().ok())
}

/// A file's name without a version, a date or the number of a rotation.
fn find_stem(path: &str) -> &str {
    file_name(path).split(|character: char| character == '.' || character.is_ascii_digit()).next().unwrap_or_default()
}

fn list_agents<'a>(options: &[&'a str]) -> Vec<&'a str> {
    let find_path = |option: &'a str| {
        ["-javaagent:", "-agentpath:", "-agentlib:"].iter().find_map(|prefix| option.strip_prefix(prefix))
    };
    options.iter().copied().filter_map(find_path).filter_map(|agent| agent.split('=').next()).collect()
}

/// The heap size and the agents that `old` had and `new` lacks, each as a noun such as "the agent jolokia.jar". Options
/// that begin with one of the prefixes in `dropped` do not count as lost.
pub fn list_lost_options(old: &JavaProcess, new: &JavaProcess, dropped: &[String]) -> Vec<String> {
    let mut options = old.options();
    options.retain(|option| !is_dropped(option, dropped));

    let mut losses = Vec::new();
    let new_heap = new.find_option("-Xmx");
    if let Some(old_heap) = options.iter().rev().find_map(|option| option.strip_prefix("-Xmx"))
        && parse_size(old_heap) > new_heap.and_then(parse_size)
    {
        losses.push(format!("its heap of {old_heap} (it has {})", new_heap.unwrap_or("Java's default")));
    }

    let new_agents = list_agents(&new.options());
    for old_agent in list_agents(&options) {
        if new_agents.iter().all(|new_agent| find_stem(new_agent) != find_stem(old_agent)) {
            losses.push(format!("the agent {}", file_name(old_agent)));
        }
    }
    losses
}

/// Like [`list_lost_options`], but also lists lost ports and log files.
///
/// `listeners` is the old broker's `listeners` setting. Its ports are ignored here, because the controllers compare
/// them, and because KRaft mode has no control plane listener.
pub fn list_losses(old: &JavaProcess, new: &JavaProcess, dropped: &[String], listeners: &str) -> Vec<String> {
    let (ignored, kept): (Vec<_>, Vec<_>) = old.options().into_iter().partition(|option| is_dropped(option, dropped));
    let ignored = format!("{listeners} {}", ignored.join(" "));
    let kept = kept.join(" ");

    // An ephemeral port differs at each start, so it counts only if an option names it.
    let counts_as_lost = |port: &&u16| {
        let is_named = |text| list_numbers(text).any(|number| number == **port);
        (**port < old.first_ephemeral_port || is_named(&kept)) && !is_named(&ignored)
    };

    let is_open = |path: &str| {
        new.written_files.iter().any(|file| (parent(file), find_stem(file)) == (parent(path), find_stem(path)))
    };
    // Kafka writes each checkpoint to a `.tmp` file, which is open only for a moment.
    let files =
        old.written_files.iter().filter(|file| !file.ends_with(".tmp") && !ignored.contains(*file) && !is_open(file));

    let mut losses = list_lost_options(old, new, dropped);
    losses.extend(old.ports.difference(&new.ports).filter(counts_as_lost).map(|port| format!("the port {port}")));
    losses.extend(files.map(|file| format!("the log file {file}")));
    losses
}
