//! Whether a migration takes over brokers that run without migration settings.

use diagnostics::{Failure, OperatorAction};

/// Refuses `takeover` for controllers without a relay. They don't wait for an order, and brokers that they don't serve
/// would be reported as taken over. `serves` says whether they serve brokers at all.
pub(crate) fn refuse_needless_takeover(serves: bool) -> Failure {
    let refused = Failure::blocked("these controllers can't take over brokers on request")
        .why("the controllers' file has no key zk2kraft.relay.*");
    if serves {
        refused
            .why("brokers in migration mode are taken over automatically, once all of them have registered")
            .next_by(OperatorAction::ShowStatus, "see what the migration waits for")
    } else {
        refused
            .why("they serve no broker")
            .next_by(OperatorAction::RollBack, "go back")
            .next("then start the controllers with zk2kraft.relay.* and new data directories, and try again")
    }
}
