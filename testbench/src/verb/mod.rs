//! A module for each verb: its flags, and what it does with them.

pub(crate) mod add_user;
pub(crate) mod bless;
pub(crate) mod interop;
pub(crate) mod kraft_controller;
pub(crate) mod twin;
pub(crate) mod zookeeper;
