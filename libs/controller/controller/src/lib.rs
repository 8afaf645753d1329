//! A whole controller, for programs that embed one.

pub use controller_engine::*;
