//! One module per verb, with its flags and actions.

pub(crate) mod ci;
pub(crate) mod explore;
pub(crate) mod fix;
pub(crate) mod interface;
pub(crate) mod prove;
pub(crate) mod test;
