//! The quorum trusts the cluster's own authority, and a client uses her certificate from it to pose as a voter that is
//! down.

use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, HOSTS, ScenarioRun, TestCluster, holds_within, wait_until,
};
use diagnostics::Failure;
use metadata_core::message_code::MessageCode;

use crate::interop::controllers_login::run_openssl;

/// Long enough for several more attempts.
const ACCEPTED_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    run_openssl(&run.folder, &format!("req -x509 {key} -days 2 -subj /CN=authority -keyout ca.key -out ca.pem"))?;
    let hosts = HOSTS.map(|host| format!("IP:{host}")).join(",");
    for (holder, name) in [("controller", hosts.as_str()), ("alice", "DNS:alice.example")] {
        let extensions = run.folder.join("extensions");
        std::fs::write(&extensions, format!("subjectAltName={name}\n")).map_err(Failure::unwritten(&extensions))?;
        run_openssl(&run.folder, &format!("req {key} -subj /CN={holder} -keyout {holder}.key -out request"))?;
        let signing = "x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 -extfile extensions";
        run_openssl(&run.folder, &format!("{signing} -out {holder}.pem"))?;
    }
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2).controllers(3)).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 10).await?;
    // Until the file `repaired` exists, 3001 is down and alice runs 3002.
    cluster.controllers.prelude = r#"holder=controller
        [ -e repaired ] || case "$file" in *3001.properties) exit;; *3002.properties) holder=alice;; esac
        cat $holder.key $holder.pem > "$file.pem"
        printf 'zk2kraft.quorum.ssl.%s\n' truststore.location=ca.pem keystore.location="$file.pem" >> "$file""#
        .to_owned();

    run.step("controller 3000 starts, and alice as 3002");
    cluster.controllers.launch(&[])?;
    let is_heard =
        async || cluster.read_status_of(FIRST_CONTROLLER).await["quorum"]["members"][2]["silent_ms"].is_number();
    let is_refused = || cluster.controllers.has_logged_code(MessageCode::PeerRefused);
    wait_until("she has connected", async || is_refused() || is_heard().await).await?;
    let is_accepted = holds_within(ACCEPTED_WITHIN, &is_heard).await;
    run.check("she is refused", !is_accepted, if is_accepted { "3000 takes her for 3002" } else { "with a reason" });

    let repaired = run.folder.join("repaired");
    std::fs::write(&repaired, "").map_err(Failure::unwritten(&repaired))?;
    cluster.take_over_by_hand().await?;
    cluster.check_works().await
}
