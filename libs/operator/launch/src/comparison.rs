//! What a broker had before its restart, and no longer has.

use crate::java_options::{is_dropped, parse_size};
use crate::{JavaProcess, file_name, parent};

fn list_numbers(text: &str) -> impl Iterator<Item = u16> {
    text.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok())
}

/// A file's name without a version, a date or the number of a rotation.
fn find_stem(path: &str) -> &str {
    file_name(path).split(|it: char| it == '.' || it.is_ascii_digit()).next().unwrap_or_default()
}

fn list_agents<'a>(options: &[&'a str]) -> Vec<&'a str> {
    let find_path =
        |option: &'a str| ["-javaagent:", "-agentpath:", "-agentlib:"].iter().find_map(|it| option.strip_prefix(it));
    options.iter().copied().filter_map(find_path).filter_map(|it| it.split('=').next()).collect()
}

/// The heap and the agents that the command line of `new` lacks, each as a noun such as "the agent jolokia.jar".
/// Options that begin like one of `dropped` are not missed.
pub fn list_lost_options(old: &JavaProcess, new: &JavaProcess, dropped: &[String]) -> Vec<String> {
    let mut options = old.options();
    options.retain(|option| !is_dropped(option, dropped));
    let heap = new.find_option("-Xmx");
    let new_agents = list_agents(&new.options());
    let larger = options
        .iter()
        .rev()
        .find_map(|it| it.strip_prefix("-Xmx"))
        .filter(|it| parse_size(it) > heap.and_then(parse_size));
    let agents =
        list_agents(&options).into_iter().filter(|old| new_agents.iter().all(|it| find_stem(it) != find_stem(old)));
    let heap = larger.map(|it| format!("its heap of {it} (it has {})", heap.unwrap_or("Java's default")));
    heap.into_iter().chain(agents.map(|it| format!("the agent {}", file_name(it)))).collect()
}

/// [`list_lost_options`], with ports and log files too. `listeners` is that setting of the old broker: the controllers
/// compare those ports, and KRaft mode has no control plane listener.
pub fn list_losses(old: &JavaProcess, new: &JavaProcess, dropped: &[String], listeners: &str) -> Vec<String> {
    let (gone, kept): (Vec<_>, Vec<_>) = old.options().into_iter().partition(|option| is_dropped(option, dropped));
    let gone = format!("{listeners} {}", gone.join(" "));
    let kept = kept.join(" ");
    let is_missed = |port: &&u16| {
        let is_named = |text| list_numbers(text).any(|it| it == **port);
        (**port < old.first_ephemeral_port || is_named(&kept)) && !is_named(&gone)
    };
    let is_open =
        |path: &str| new.written_files.iter().any(|it| (parent(it), find_stem(it)) == (parent(path), find_stem(path)));
    // Kafka writes each of its checkpoints under such a name for a moment.
    let files = old.written_files.iter().filter(|it| !it.ends_with(".tmp") && !gone.contains(*it) && !is_open(it));
    let mut losses = list_lost_options(old, new, dropped);
    losses.extend(old.ports.difference(&new.ports).filter(is_missed).map(|it| format!("the port {it}")));
    losses.extend(files.map(|it| format!("the log file {it}")));
    losses
}
