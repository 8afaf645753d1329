//! Lists of ids.

/// Ids with commas between them, or "none".
pub fn ids(ids: impl Iterator<Item = i32>) -> String {
    let ids: Vec<_> = ids.map(|id| id.to_string()).collect();
    if ids.is_empty() { "none".to_owned() } else { ids.join(", ") }
}
