//! Caches the brokers whose new launch has passed its smoke test, so that the test need not be repeated before each
//! restart.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use tokio::time::Instant;

use super::{BrokerHost, BrokerPlace};
use crate::setup::MigrationFile;

/// How long a smoke test stays valid. It expires because a fingerprint can't cover everything, such as a server that an
/// agent connects to.
const SMOKE_TEST_VALIDITY: Duration = Duration::from_secs(3600);

struct TriedBroker<'a> {
    host: BrokerHost<'a>,
    /// What `fingerprint_launch` printed before the machine was read.
    fingerprint: String,
    read_at: Instant,
}

/// The brokers that have passed their checks in this run, as their machines showed them then.
#[derive(Default)]
pub(crate) struct TriedBrokers<'a>(RefCell<BTreeMap<NodeId, TriedBroker<'a>>>);

impl<'a> TriedBrokers<'a> {
    /// Applies `check` to a broker, and caches the broker if it passes. A cached broker keeps the result of its smoke
    /// test, unless its process, its service or any of their files has changed since.
    ///
    /// # Errors
    /// As [`BrokerHost::read`], or the check's.
    pub(crate) async fn check<T>(
        &self,
        file: &'a MigrationFile,
        id: NodeId,
        needs_agent: bool,
        check: impl AsyncFnOnce(&BrokerHost<'a>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let earlier = self.0.borrow_mut().remove(&id);
        let place = BrokerPlace::find(file, id)?;
        let output = place
            .call("see whether the broker's launch has changed", shell_command!("fingerprint_launch"))
            .await
            .map_err(|failure| place.suggest_other_host(failure))?;

        let fingerprint = output.text("fingerprint");
        let is_valid = |tried: &TriedBroker<'_>| {
            !fingerprint.is_empty() && tried.fingerprint == fingerprint && tried.read_at.elapsed() < SMOKE_TEST_VALIDITY
        };
        let (host, read_at) = match earlier.filter(is_valid) {
            Some(TriedBroker { mut host, read_at, .. }) => {
                host.read_clock(&output);
                (host, read_at)
            }
            None => (BrokerHost::read(file, id).await?, Instant::now()),
        };

        let host = host.with_agent(needs_agent);
        let passed = check(&host).await?;
        self.0.borrow_mut().insert(id, TriedBroker { host, fingerprint, read_at });
        Ok(passed)
    }

    /// Removes a broker from the cache, for the switch that follows its check.
    pub(crate) fn take(&self, id: NodeId) -> Option<BrokerHost<'a>> {
        self.0.borrow_mut().remove(&id).map(|tried| tried.host)
    }
}

#[cfg(test)]
mod on_files {
    use std::fs;
    use std::process::Command;

    use super::*;

    const LAY_OUT: &str = r#"
        mkdir -p logs release/bin release/libs plugins
        touch logs/meta.properties release/bin/start release/libs/a.jar plugins/b.jar keystore gc.log
        printf '%s\n' broker.id=1 "log.dirs=$PWD/logs" "ssl.keystore.location=$PWD/keystore" "a=$PWD/plugins/*,$PWD/gc.log" >file
    "#;

    #[tokio::test]
    async fn a_smoke_test_counts_until_something_that_it_depends_on_changes() {
        for (change, is_kept) in [
            ("true", true),
            ("mkdir logs/orders-0; echo 1 >logs/checkpoint; echo pause >gc.log", true),
            ("echo b=1 >>file", false),
            ("rm release/libs/a.jar", false),
            ("chmod 700 release/bin/start", false),
            ("chmod 711 release", false),
            ("echo new >plugins/b.jar", false),
            ("rm keystore", false),
            ("chmod 711 logs", false),
            ("mkdir own-1; touch own-1/kafka-env.sh", false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let mut file = crate::setup::example_file();
            let at = |name: &str| fs::canonicalize(folder.path()).unwrap().join(name).display().to_string();
            let run = |script| Command::new("sh").args(["-ec", script]).current_dir(at("")).status().unwrap().success();
            assert!(run(LAY_OUT));
            file.reach = "env".to_owned();
            file.commands.start_broker = Some("true".to_owned());
            file.brokers.config = at("file");
            file.brokers.hosts = [(1, "b1".to_owned())].into();
            file.brokers.service = None;
            file.brokers.directory = at("own-{id}");
            file.brokers.release = at("release");
            let brokers = TriedBrokers::default();
            let has_smoke_test = async |host: &BrokerHost<'_>| {
                let had_one = host.smoke_test.borrow().is_some();
                host.try_release_once(None).await.map(|_| had_one)
            };
            assert!(!brokers.check(&file, NodeId(1), false, has_smoke_test).await.unwrap());
            assert!(run(change));
            assert_eq!(brokers.check(&file, NodeId(1), false, has_smoke_test).await.unwrap(), is_kept, "{change}");

            let refuse = async |_: &BrokerHost<'_>| Err::<(), _>(Failure::blocked("a blocker"));
            assert!(brokers.check(&file, NodeId(1), false, refuse).await.is_err() && brokers.take(NodeId(1)).is_none());
        }
    }
}
