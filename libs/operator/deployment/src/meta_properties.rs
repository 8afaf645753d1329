//! The two versions of `meta.properties` in a broker's log directories. Pure.
//!
//! A release in ZooKeeper mode refuses version 1 before it opens any log. Every cluster that began in KRaft mode has
//! version 1.

fn replace_line_prefixes(text: &str, replacements: [(&str, &str); 2]) -> String {
    let mut new = String::new();
    for line in text.split_inclusive('\n') {
        let replaced = replacements.iter().find_map(|(old, new)| Some(format!("{new}{}", line.strip_prefix(old)?)));
        new.push_str(replaced.as_deref().unwrap_or(line));
    }
    new
}

/// Whether the file has version 1.
pub(crate) fn is_for_kraft_mode(text: &str) -> bool {
    text.lines().any(|line| line.starts_with("version=1"))
}

/// Converts the file to version 1, so that an old release refuses to start. If it were started by mistake, it would
/// apply ZooKeeper's outdated retention settings to the logs.
pub(crate) fn convert_to_kraft_mode(text: &str) -> String {
    replace_line_prefixes(text, [("version=0", "version=1"), ("broker.id=", "node.id=")])
}

/// The file with which an old release starts again, on a broker with this number of `disks`.
pub(crate) fn derive_for_return(text: &str, disks: usize, keeps_directory_id: bool) -> String {
    if disks > 1 || is_for_kraft_mode(text) {
        convert_to_zookeeper_mode(text, keeps_directory_id)
    } else {
        text.to_owned()
    }
}

/// Converts the file to version 0. `directory.id` is removed unless `keeps_directory_id`, because KRaft mode has given
/// each log directory its own, and releases before 3.7 don't start unless all have the same file.
pub(crate) fn convert_to_zookeeper_mode(text: &str, keeps_directory_id: bool) -> String {
    let is_kept = |line: &&str| keeps_directory_id || !line.starts_with("directory.id=");
    let kept: String = text.split_inclusive('\n').filter(is_kept).collect();
    replace_line_prefixes(&kept, [("version=1", "version=0"), ("node.id=", "broker.id=")])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_version_and_the_ids_change() {
        let old = "#version=0\nbroker.id=1\ndirectory.id=x\nversion=0\ncluster.id=c";
        let new = convert_to_kraft_mode(old);
        assert_eq!(new, "#version=0\nnode.id=1\ndirectory.id=x\nversion=1\ncluster.id=c");
        assert!(is_for_kraft_mode(&new) && !is_for_kraft_mode(old));
        assert_eq!(convert_to_kraft_mode(&new), new);
        assert_eq!(convert_to_zookeeper_mode(&new, true), old);
        assert_eq!(convert_to_zookeeper_mode(&new, false), old.replace("directory.id=x\n", ""));
    }
}
