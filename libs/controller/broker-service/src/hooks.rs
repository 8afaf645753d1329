//! What a program that embeds the controller adds to its decisions.

/// The program's own placement and policies.
#[derive(Clone, Default)]
pub struct WriteHooks {}
