//! The conditions that a program which embeds the controller sets for each stage.

/// The program's gates.
#[derive(Clone, Default)]
pub struct StageGates {}
