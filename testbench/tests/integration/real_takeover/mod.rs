//! Brokers without migration settings are taken over, and their behaviour decides whether the takeover succeeds:
//! stand-ins on a real ZooKeeper.

mod entrances;
mod faults;
mod healthy;
mod interrupted;
mod machines;
mod old_cluster;
mod roll;
mod safeguards;
mod settings;
mod unfit_clusters;
