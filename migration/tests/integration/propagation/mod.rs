//! What brokers in ZooKeeper mode are sent, from the brokers' point of view, entirely in memory.

mod cluster;
mod model;
mod random;
mod table;
