//! Whether a restarted broker is back.

use control_protocol::roll::{RollReport, RollStage};
use diagnostics::Failure;

/// Describes a broker that is in ZooKeeper but not in the log.
pub const NOT_REGISTERED: &str = "is alive in /brokers/ids, but not registered in the metadata log";

/// The failure for an id that no broker has.
pub fn no_such_broker(id: i32, roll: &RollReport) -> Failure {
    let known: Vec<_> = roll.known().iter().map(ToString::to_string).collect();
    Failure::failed(format!("there is no broker {id}"))
        .why(format!("the brokers are {}", known.join(", ")))
        .next("check the id; a new broker is listed once it has registered, which its log reports")
}

/// What is still missing; empty once `broker` is back in KRaft mode and everything is in sync.
///
/// # Errors
/// There is no such broker, or a restarted one has lost messages, or may have.
pub fn list_unmet_conditions(roll: &RollReport, broker: i32) -> Result<Vec<String>, Failure> {
    roll.check_nothing_lost()?;
    let of_itself = match roll.stage_of(broker) {
        RollStage::Unknown => return Err(no_such_broker(broker, roll)),
        RollStage::InKraftMode => None,
        RollStage::Away => Some("has not registered in KRaft mode"),
        RollStage::InZooKeeperMode => Some("runs in ZooKeeper mode: was it started with its old file?"),
        RollStage::NotRegistered => Some(NOT_REGISTERED),
    };
    let of_itself = of_itself.map(|what| format!("broker {broker} {what}"));
    Ok(of_itself.into_iter().chain(roll.waiting_for.iter().cloned()).collect())
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;

    use super::*;

    #[test]
    fn a_broker_is_back_if_it_was_there_and_is_in_kraft_mode() {
        let roll = RollReport {
            in_kraft_mode: vec![0, 3],
            remaining: vec![1, 2],
            away: vec![2],
            not_registered: vec![5],
            ..RollReport::default()
        };
        for (broker, expected) in [
            (0, Ok("")),
            (1, Ok("broker 1 runs in ZooKeeper mode: was it started with its old file?")),
            (2, Ok("broker 2 has not registered in KRaft mode")),
            (5, Ok("broker 5 is alive in /brokers/ids, but not registered in the metadata log")),
            (77, Err(ExitStatus::Failed)),
        ] {
            let told = list_unmet_conditions(&roll, broker).map(|reasons| reasons.join("; "));
            assert_eq!(told.as_deref().map_err(Failure::exit), expected, "{broker}");
        }
        let emptied = RollReport { lost: vec!["broker 0 has lost messages".to_owned()], ..roll.clone() };
        assert_eq!(list_unmet_conditions(&emptied, 0).unwrap_err().exit(), ExitStatus::Blocked);
        let lags = RollReport { waiting_for: vec!["t-0 lags".to_owned()], ..roll };
        assert_eq!(list_unmet_conditions(&lags, 0).unwrap(), ["t-0 lags"]);
    }
}
