//! The acceptances of a controller's file or program, which apply to every request.

use diagnostics::{AcceptedFindings, Code};

/// Acceptances that settle one incident. If they applied to every request, the first two would discard each broker's
/// baseline before it is compared, and the third, which is meant for a rollback, would finalize without the brokers.
const FOR_ONE_REQUEST: [Code; 3] = [Code::MessagesLost, Code::ListenerChanged, Code::BrokerLeftBehind];

/// The acceptances of a request, with those of `standing` that apply to it.
pub(crate) fn add_standing(requested: &AcceptedFindings, standing: &AcceptedFindings) -> AcceptedFindings {
    let lasting = standing.iter().filter(|acceptance| !FOR_ONE_REQUEST.contains(&acceptance.code()));
    requested.iter().chain(lasting).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_accepted_only_by_the_request_itself() {
        let standing = "TOO_FEW_REPLICAS:a,MESSAGES_LOST:*,LISTENER_CHANGED:*,BROKER_LEFT_BEHIND:*".parse().unwrap();
        let applied = add_standing(&"MESSAGES_LOST:1".parse().unwrap(), &standing);
        assert_eq!(applied, "TOO_FEW_REPLICAS:a,MESSAGES_LOST:1".parse().unwrap());
    }
}
