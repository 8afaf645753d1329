//! Restarts by the operator, as in `docs/guides/ansible.md`: real Ansible runs the playbook that we ship.

use cluster::ClusterFixture as _;
use cluster::lab::{DESK, FOLDER, RolloutSite, new_release};
use diagnostics::{ExitStatus, Failure};
use metadata_core::shell_command;

const PLAYBOOK: [(&str, &str); 3] = [
    ("playbook.yml", include_str!("../../../../../zk2kraft/package/ansible/playbook.yml")),
    ("round.yml", include_str!("../../../../../zk2kraft/package/ansible/round.yml")),
    ("step.yml", include_str!("../../../../../zk2kraft/package/ansible/step.yml")),
];

async fn prepare_folder(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.run_on(DESK, &format!("rm -rf {FOLDER}; mkdir {FOLDER}")).await?;
    let controllers = site.cluster.layout.controller_hosts();
    let flags = format!("--controllers {} --kafka {} --restarts-by-operator", controllers.join(","), new_release());
    site.require(&format!("init --broker broker1 {flags} --yes")).await?;
    site.cluster.is_migrating.set(true);

    let brokers = site.brokers().map(|broker| format!("broker{}", broker.id));
    let inventory = Vec::from_iter(brokers.chain(controllers.map(str::to_owned))).join("\n");
    for (name, text) in PLAYBOOK.into_iter().chain([("inventory", inventory.as_str())]) {
        site.run_on(DESK, &format!("cat >{FOLDER}/{name} <<'END'\n{text}\nEND")).await?;
    }
    Ok(())
}

async fn run_playbook(site: &RolloutSite<'_>, variables: &str) -> Result<(), Failure> {
    site.run.step(format_args!("Ansible runs the playbook with {variables}"));
    let settings = shell_command!("LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=true ANSIBLE_DISPLAY_SKIPPED_HOSTS=false");
    let script =
        shell_command!("cd {}; {} ansible-playbook -i inventory playbook.yml -e {} 2>&1", FOLDER, settings, variables);
    let output = site.run_on(DESK, &format!("{script} | cat; exit ${{PIPESTATUS[0]}}")).await?;
    site.run.transcribe(output);
    Ok(())
}

/// Checks that a command gives the same steps twice, and takes none of them itself.
async fn check_nothing_is_changed(site: &RolloutSite<'_>, words: &str) -> Result<(), Failure> {
    let before = site.ask_brokers("own-files").await?;
    let first = site.attempt(words).await?;
    let second = site.attempt(words).await?;
    let is_left_to_operator = first.object()["exit_code"] == ExitStatus::AwaitsOperator.code();
    let is_repeated = first.object()["tasks"] == second.object()["tasks"];
    site.run.check(&format!("`{words}` ends with the same steps twice"), is_left_to_operator && is_repeated, second);
    site.check_files_are(&before).await
}

pub(super) async fn go_back_and_on(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let before = site.ask_brokers("own-files").await?;
    prepare_folder(site).await?;
    run_playbook(site, "goal=takeover").await?;
    let backups = site.run_on(DESK, &format!("ls {FOLDER}/secrets")).await?;
    site.run.check("ZooKeeper's metadata was saved before the takeover", backups.contains(".backup"), backups);

    check_nothing_is_changed(site, "migrate --yes --brokers 1").await?;
    site.check_releases(&[]).await?;
    run_playbook(site, r#"{"flags": "--brokers 1,2"}"#).await?;
    site.check_releases(&[1, 2]).await?;

    // The rollback must not wait for the permit of these steps, which are never taken.
    site.attempt("migrate --yes --brokers 3").await?;

    check_nothing_is_changed(site, "rollback --yes").await?;
    run_playbook(site, "goal=rollback").await?;
    site.check_is_on_zookeeper().await?;
    site.check_files_are(&before).await?;

    site.cluster.is_migrating.set(true);
    run_playbook(site, "goal=finish").await?;
    let left = site.run_on(DESK, &format!("ls {FOLDER}")).await?;
    site.run.check("the folder with the passwords for the steps is gone", !left.contains("to-do"), left);
    site.check_is_finished().await
}
