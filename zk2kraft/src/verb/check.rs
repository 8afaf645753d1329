//! `zk2kraft check`: finds what would go wrong before the migration starts.

use std::path::{Path, PathBuf};

use checks::{ClientInventory, ClientList, ConnectionOrigin, SeenClient};
use deployment::installation::HoldSearch;
use deployment::setup::MigrationSetup;
use diagnostics::{Code, Failure, counted};
use planning::rehearse::{ActReport, RehearsalReport, rehearse_checked};
use planning::report::{MigrationReport, PlanOptions, page};
use preflight::{
    CheckRequest, CheckResults, CheckSummary, MigrationRemains, ZooKeeperSource, check_cluster, find_remains,
    format_client_csv, format_client_list, format_inventory, save_remedies,
};
use rollout::RolloutOptions;
use rollout::record::{ClientIdentity, MigrationRecord};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use super::output::OutputTarget;
use crate::cli::{RecordedAcceptArgs, ZooKeeperArgs, print_notes};
use crate::ports::MachinePorts;

/// Where the plan is written beside `zk2kraft.toml`.
const PLAN: &str = "plan.html";

#[derive(clap::Args)]
pub struct CheckVerbArgs {
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,
    /// Check this file, written by `tool backup`, instead of a live ZooKeeper
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// The brokers' server.properties, to check their settings too, for example brokers/*.properties
    #[arg(long, value_name = "FILE", num_args = 1..)]
    broker_config: Vec<PathBuf>,
    /// How to connect to brokers whose listener is not PLAINTEXT, to ask for their settings: a file with Kafka's client
    /// settings; by default the keys zk2kraft.client.* in the controllers' file
    #[arg(long, value_name = "FILE")]
    broker_client_config: Option<PathBuf>,
    #[command(flatten)]
    accept: RecordedAcceptArgs,
    /// List each client's software, user and address, and write them into this CSV file. This attaches the forwarding
    /// agent to the running brokers, and needs zk2kraft.toml
    #[arg(long, value_name = "FILE")]
    list_clients: Option<PathBuf>,
    /// Rehearse the migration in memory too, and write the plan into this HTML file. With zk2kraft.toml that is done
    /// anyway, into plan.html
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Whether the plan gets a rehearsal; by default up to 100,000 partitions, because above that it takes minutes
    #[arg(long, value_name = "BOOL")]
    rehearse: Option<bool>,
    /// What you call the cluster, for the heading of the page; by default `name` in zk2kraft.toml
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// For the plan: how many minutes the restart of a broker takes, until all its replicas are in sync
    #[arg(long, value_name = "MINUTES", default_value_t = 8)]
    restart_minutes: u16,
    /// Plan to restart up to this many brokers of one rack at the same time
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    at_once: usize,
    /// Explain this code of a finding, for example BROKER_ABSENT, and check nothing
    #[arg(long, value_name = "CODE", exclusive = true)]
    explain: Option<String>,
}

fn explain_code(asked: &str) -> VerbResult {
    let Some(code) = Code::ALL.iter().find(|code| code.name().eq_ignore_ascii_case(asked)) else {
        let codes: Vec<_> = Code::ALL.iter().map(|code| code.name()).collect();
        return Err(Failure::usage(format!("there is no finding {asked}"))
            .why(format!("the findings are {}", codes.join(", ")))
            .next("look in docs/reference/codes.md, which has the codes of all other messages"));
    };

    let name = code.name();
    let severity = code.severity().name();
    let meaning = code.meaning();
    let outcome = VerbOutcome::done().field("code", name).field("severity", severity).field("meaning", meaning);
    let thing = Code::ACCEPTABLE.iter().find(|(acceptable, _)| acceptable == code).map(|(_, thing)| thing);
    let acceptance = thing.map(|thing| format!(". `--accept {name}:{thing}` accepts it")).unwrap_or_default();
    Ok(outcome.add_line(format!("{name}, a {severity}: {meaning}{acceptance}")))
}

pub(crate) async fn run(args: CheckVerbArgs, shell: &Shell) -> VerbResult {
    match &args.explain {
        Some(code) => explain_code(code),
        None => InterruptSignal::listen()?.run_unless_requested(check_before_or_after(args, shell)).await,
    }
}

/// Checks the cluster before the migration, or looks for what is left of ZooKeeper after it is finalized. The
/// controllers' machines are asked first to tell which applies, because ZooKeeper may be gone after the migration.
async fn check_before_or_after(args: CheckVerbArgs, shell: &Shell) -> VerbResult {
    let mut request = CheckRequest {
        zookeeper: args.zookeeper.to_source(),
        backup_file: args.from.clone(),
        setup: None,
        broker_configs: args.broker_config.clone(),
        broker_client_config: args.broker_client_config.clone(),
        accepted: args.accept.flag.flag_only(),
        lists_clients: args.list_clients.is_some(),
        own_migration: None,
    };

    if args.from.is_none()
        && !args.zookeeper.is_named()
        && let Some(setup) = MigrationSetup::find()?.map(|setup| args.accept.add_to(setup))
    {
        let ports = MachinePorts::new(&setup, InterruptSignal::never(), shell);
        let rollout = ports.begin(RolloutOptions::default());
        let controllers = rollout.survey_controllers().await;
        if controllers.can_be_undone() == Some(false) {
            if request.lists_clients {
                return Err(Failure::usage("the clients can't be listed")
                    .why("the migration is finalized, and the agent works only in brokers in ZooKeeper mode")
                    .next("leave out --list-clients"));
            }
            let survey = rollout.survey().await;
            for line in rollout.describe(&survey) {
                shell.print_line(line);
            }
            survey.require_controller()?;
            survey.require_brokers_in_kraft_mode()?;
            return Ok(describe_remains(&find_remains(&setup).await?));
        }

        if controllers.is_in_charge() {
            request.own_migration = controllers.newest_status().map(|status| status.modes.clone());
        }
        request.zookeeper = ZooKeeperSource::of_setup(&setup).await?;
        request.setup = Some(setup.clone());
    }
    check(&args, &request, shell).await
}

async fn check(args: &CheckVerbArgs, request: &CheckRequest, shell: &Shell) -> VerbResult {
    let has_setup = request.setup.is_some();
    let output = match &args.plan {
        Some(file) => Some(OutputTarget::begin(file, shell)?),
        // Half-way, the plan in the folder is the one that was approved.
        None if has_setup && request.own_migration.is_none() => Some(OutputTarget::begin(Path::new(PLAN), shell)?),
        None => None,
    };
    let client_file = args.list_clients.as_deref().map(|file| OutputTarget::begin(file, shell)).transpose()?;
    if let Some(settings) = request.zookeeper.read_settings()? {
        print_notes(&settings, shell);
    }

    let results = check_cluster(request).await?;
    let check_summary = match &request.setup {
        Some(setup) => CheckSummary::for_folder(&results, &setup.folder),
        None => CheckSummary::of(&results),
    };
    let cluster = &results.cluster;
    let is_half_way = request.is_half_way(&cluster.facts);
    let clients = ClientInventory::of(&cluster.facts);
    let client_list = if request.lists_clients { Some(ClientList::of(&cluster.facts)) } else { None };

    let mut lines = results.changes.clone();
    lines.extend(format_inventory(&clients));
    lines.extend(client_list.iter().flat_map(format_client_list));
    lines.extend_from_slice(&check_summary.lines);
    lines.extend(save_remedies(&results.findings));
    for line in lines {
        shell.print_line(line);
    }
    if check_summary.notes > 0 {
        let place = if output.is_some() { "see the plan" } else { "--plan FILE writes a page with all findings" };
        shell.print_line(format_args!("{} for information only: {place}", counted(check_summary.notes, "note")));
    }

    if let Some((file, list)) = client_file.zip(client_list.as_ref()) {
        let written = format!("the list of the clients is {file}");
        file.write(&format_client_csv(list)?, VerbOutcome::done(), shell)?;
        shell.print_line(written);
    }

    let record = match &request.setup {
        Some(setup) => Some(record_check(setup, list_identities(&clients, client_list.as_ref()), shell).await?),
        None => None,
    };

    let mut outcome = VerbOutcome::done()
        .field("cluster_id", &cluster.summary.cluster_id)
        .field("partitions", cluster.facts.image.as_ref().map(|image| image.topics().partition_count()))
        .field("blockers", check_summary.blockers)
        .field("unasked_brokers", cluster.facts.brokers.query_failures.len())
        .field("findings", &results.findings)
        .field("accepted", &check_summary.accepted)
        .field("clients", &clients)
        .field("client_list", &client_list)
        .field("changes", &results.changes)
        .field("deferred", &results.deferred);

    if let Some(output) = output {
        let options =
            PlanOptions { name: args.name.clone(), at_once: args.at_once, restart_minutes: args.restart_minutes };
        let mut report = MigrationReport::of_check(request, &results, &options);
        if let Some(record) = &record {
            report.add_record(record);
        }
        let can_rehearse = check_summary.blockers == 0 && !is_half_way;
        if can_rehearse && args.rehearse.unwrap_or(!results.is_large()) {
            report.rehearsal = rehearse(&results, shell).await?;
        }

        let written = format!("the plan is {output}");
        output.write(&page(&report), VerbOutcome::done(), shell)?;
        if let Some(rehearsal) = &report.rehearsal {
            rehearsal.refuse_differences()?;
            shell.print_line("the migration and the way back were rehearsed on a copy in memory, and nothing was lost");
        } else if can_rehearse {
            shell.print_line("the migration was not rehearsed: --rehearse true does that");
        }
        shell.print_line(written);
        outcome = outcome.field("plan", &report.plan).field("rehearsal", &report.rehearsal);
    }

    if is_half_way {
        shell.print_line("this folder's migration is under way, so only the brokers in ZooKeeper mode were inspected");
    }
    if let Err(failure) = check_summary.refuse_blockers() {
        return Err(failure.fields(outcome.into_fields().unwrap_or_default()));
    }
    let next = if is_half_way {
        "next: `zk2kraft status` shows all brokers and the clients, and `zk2kraft migrate --dry-run` checks the next stage"
    } else if has_setup {
        "next: zk2kraft migrate --trial; or without --trial, when you are ready to migrate"
    } else {
        "no host was inspected, and there was no search for clients that Kafka 4 refuses: after `zk2kraft init`, `check` does both"
    };
    Ok(outcome.add_line(check_summary.summary).add_line(next))
}

/// Adds these clients and the accepted risks to the record of the migration, and returns it.
async fn record_check(
    setup: &MigrationSetup,
    clients: Vec<ClientIdentity>,
    shell: &Shell,
) -> Result<MigrationRecord, Failure> {
    let ports = MachinePorts::new(setup, InterruptSignal::never(), shell);
    let rollout = ports.begin(RolloutOptions::default());
    rollout.record_check(clients).await
}

/// The clients that the record must not forget. Software without a name includes the brokers themselves.
fn list_identities(inventory: &ClientInventory, list: Option<&ClientList>) -> Vec<ClientIdentity> {
    let named = inventory.software.iter().filter(|entry| entry.software.is_named());
    let mut identities = Vec::from_iter(named.map(|entry| ClientIdentity::Software(entry.software.clone())));
    let listed = list.into_iter().flat_map(|list| &list.clients);
    for client in listed.filter(|client| client.origin == ConnectionOrigin::Client) {
        let SeenClient { software, user, address, .. } = client.seen.clone();
        identities.push(ClientIdentity::Listed { software, user, address: address.to_string() });
    }
    identities
}

/// Rehearses the migration in memory; `None` if the metadata can't be copied.
async fn rehearse(results: &CheckResults, shell: &Shell) -> Result<Option<RehearsalReport>, Failure> {
    if results.cluster.facts.image.is_none() {
        return Ok(None);
    }
    shell.print_line("A rehearsal on a copy in memory, which does not touch the cluster:");
    rehearse_checked(results, &|act: &ActReport| shell.print_line(act.line())).await.map(Some)
}

fn describe_remains(remains: &MigrationRemains) -> VerbOutcome {
    let mut lines = Vec::from_iter(remains.warnings.iter().map(|warning| format!("WARNING: {warning}")));
    let step = "the cluster itself no longer uses it: move or stop these, then run this again";
    let blind_spot =
        "a program that connects only now and then, such as a nightly job, and a broker that zk2kraft.toml lacks";
    lines.extend(describe_search("ZooKeeper", &remains.zookeeper, step, blind_spot));
    if let Some(search) = &remains.old_release {
        let step = "one broker at a time: stop it, move these files elsewhere, change those lines, run `systemctl daemon-reload`, \
            and start it. Never delete a folder in log.dirs. If a link points to that release, leave it alone until then";
        let blind_spot =
            "your own scripts, paths in dynamic configs, and all machines but those of the brokers in zk2kraft.toml";
        lines.extend(describe_search("the old release", search, step, blind_spot));
    }

    let mut outcome = VerbOutcome::done()
        .field("zookeeper", &remains.zookeeper)
        .field("old_release", &remains.old_release)
        .field("warnings", &remains.warnings);
    for line in lines {
        outcome = outcome.add_line(line);
    }
    outcome
}

/// Describes the search for what still needs `subject`. `step` is the advice if something does, and `blind_spot` names
/// what no search can see.
fn describe_search(subject: &str, search: &HoldSearch, step: &str, blind_spot: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    if !search.holds.is_empty() {
        lines.push(format!("{subject} is still needed:"));
        lines.extend(search.holds.iter().map(|hold| format!("    {hold}")));
        lines.push(format!("    -> {step}"));
    } else if !search.unjudged.is_empty() {
        lines.push(format!(
            "no use of {subject} was found, but review the items that could not be checked before you remove it"
        ));
    } else {
        lines.push(format!("{subject} can be removed, as far as this search shows"));
    }
    lines.extend(search.unjudged.iter().map(|place| format!("    not checked: {place}")));
    lines.extend(search.searched.iter().map(|place| format!("    searched: {place}")));
    lines.push(format!("    not searched: {blind_spot}"));
    lines
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn nothing_can_go_while_something_was_not_judged() {
        let can_go = |search: &HoldSearch| describe_search("it", search, "", "").concat().contains("can be removed");
        assert!(can_go(&HoldSearch::default()));
        assert!(!can_go(&HoldSearch { unjudged: ["a".to_owned()].into(), ..HoldSearch::default() }));
        assert!(!can_go(&HoldSearch { holds: ["a".to_owned()].into(), ..HoldSearch::default() }));
    }

    #[test]
    fn the_record_gets_named_software_and_no_connection_of_the_cluster_itself() {
        let software = |name: &str| checks::ClientSoftware {
            listener: "L".to_owned(),
            name: name.to_owned(),
            version: "1".to_owned(),
        };
        let entry =
            |name: &str| checks::SoftwareEntry { software: software(name), connections: 1, outlook: String::new() };
        let listed = |origin: ConnectionOrigin| checks::ListedClient {
            seen: SeenClient {
                software: software("unknown"),
                user: format!("{origin:?}"),
                address: [10, 0, 0, 7].into(),
                client_id: String::new(),
                last_seen_ms: 0,
            },
            brokers: [1].into(),
            origin,
            is_refused: false,
            outlook: String::new(),
        };
        let inventory =
            ClientInventory { software: vec![entry("kcat"), entry("unknown")], ..ClientInventory::default() };
        let origins = [ConnectionOrigin::Client, ConnectionOrigin::Broker, ConnectionOrigin::Zk2kraft];
        let list = ClientList { clients: origins.map(listed).into(), ..ClientList::default() };

        let expected = [
            ClientIdentity::Software(software("kcat")),
            ClientIdentity::Listed {
                software: software("unknown"),
                user: "Client".to_owned(),
                address: "10.0.0.7".to_owned(),
            },
        ];
        assert_eq!(list_identities(&inventory, Some(&list)), expected);
    }

    #[test]
    fn every_code_is_explained() {
        for code in Code::ALL {
            explain_code(&code.name().to_lowercase()).unwrap_or_else(|_| panic!("{}", code.name()));
        }
        assert!(explain_code("NO_SUCH").unwrap_err().to_string().contains("BROKER_ABSENT"));
    }
}
