//! What the controllers and the command line say to each other.

pub mod roll;
pub mod verdict;
