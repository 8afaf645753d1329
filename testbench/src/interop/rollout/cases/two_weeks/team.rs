//! Two operators with a folder each, and what must be true of every command that they type.

use std::cell::RefCell;
use std::collections::BTreeSet;

use cluster::lab::{DESK, ORDERS, RolloutSite, new_release};
use cluster::{CommandOutput, has_name, list_texts};
use control_protocol::verdict::ClientAnswer;
use diagnostics::Failure;
use serde_json::{Value, json};

/// Their names, which are those of their folders too.
pub(super) const FIRST: &str = "first-operator";
pub(super) const SECOND: &str = "second-operator";

/// They sort before and after the idle ones, so that a sample of the first groups would miss some. The last has no member.
pub(super) const BUSY_GROUPS: [&str; 3] = ["billing", "shipping", "solo-audit"];

pub(super) struct Team<'a> {
    pub(super) site: &'a RolloutSite<'a>,
    /// What the commands have said against a topic or group that is in use all the time.
    doubts: RefCell<BTreeSet<String>>,
}

/// The part of a verdict that does not depend on the moment at which it was asked for.
fn extract_verdict(status: &CommandOutput) -> Value {
    let object = status.object();
    let mut rows = Vec::new();
    for row in object["roll_call"]["rows"].as_array().into_iter().flatten() {
        if row["answer"] == "harmed" || !list_texts(&row["accept"]).is_empty() {
            rows.push(json!([row["answer"], row["names"], row["accept"], row["is_accepted"]]));
        }
    }
    // What follows a comma or a semicolon counts the groups whose turn has not come yet.
    let headline = status.read_roll_call_headline();
    json!({
        "exit_code": status.exit_code(),
        "headline": headline.as_deref().and_then(|headline| headline.split([',', ';']).next()),
        "rows": rows,
        "clients_harmed": object["clients_harmed"],
        "rollback_would_work": object["rollback_would_work"],
    })
}

fn names_busy_client(text: &str) -> bool {
    has_name(text, ORDERS) || BUSY_GROUPS.iter().any(|group| has_name(text, group))
}

/// The places in a command's output that call a busy client silent, idle or harmed.
fn list_doubts(output: &CommandOutput) -> Vec<String> {
    // The verdicts after the restarts are only on the screen.
    let labels = [ClientAnswer::NotSeen.label(), ClientAnswer::Harmed.label()];
    let screen = output.read_screen();
    let lines = screen.lines().map(str::trim).filter(|line| labels.iter().any(|label| line.starts_with(label)));
    let mut doubts = Vec::from_iter(lines.filter(|line| names_busy_client(line)).map(str::to_owned));

    let object = output.object();
    for (list, sample) in object["clients"]["coverage"].as_object().into_iter().flatten() {
        if ["silent_", "idle_", "empty_", "stalled_", "partly_stuck_"].iter().any(|start| list.starts_with(start)) {
            let names = list_texts(&sample["names"]).into_iter().filter(|name| names_busy_client(name));
            doubts.extend(names.map(|name| format!("{name} in {list}")));
        }
    }
    doubts
}

impl<'a> Team<'a> {
    pub(super) fn new(site: &'a RolloutSite<'a>) -> Self {
        Self { site, doubts: RefCell::default() }
    }

    /// Runs a command to its end, whatever its exit code.
    pub(super) async fn attempt(&self, operator: &str, words: &str) -> Result<CommandOutput, Failure> {
        let log = format!("command-{}.log", self.site.run.commands.get());
        self.site.run.step(format_args!("{operator}: {words} ({log})"));
        let output = self.site.spawn_as(operator, words)?.finish().await?;
        self.doubts.borrow_mut().extend(list_doubts(&output).into_iter().map(|doubt| format!("{log}: {doubt}")));
        Ok(output)
    }

    /// Checks that a command succeeds. The story goes on either way, so that one run shows every fault.
    pub(super) async fn check_success(&self, operator: &str, words: &str) -> Result<CommandOutput, Failure> {
        let output = self.attempt(operator, words).await?;
        self.site.run.check(&format!("`{words}` succeeds"), output.succeeded(), &output);
        Ok(output)
    }

    /// Types `init` in a new folder.
    pub(super) async fn init(&self, operator: &str) -> Result<(), Failure> {
        self.site.run_on(DESK, &format!("mkdir {operator}")).await?;
        let hosts = self.site.cluster.layout.controller_hosts().join(",");
        let words = format!("init --broker broker1 --controllers {hosts} --kafka {} --yes", new_release());
        self.attempt(operator, &words).await?.require_success(&words).map(drop)
    }

    /// Checks that `status` gives both the same verdict, and returns that of the second operator. It is asked for
    /// first, so that it can't rest on anything that the other folder has just added to the record.
    pub(super) async fn compare(&self, when: &str) -> Result<CommandOutput, Failure> {
        let second = self.attempt(SECOND, "status").await?;
        let first = self.attempt(FIRST, "status").await?;
        let verdicts = [&first, &second].map(extract_verdict);
        let lacks_headline = second.object()["roll_call"].is_object() && second.read_roll_call_headline().is_none();
        let is_same = verdicts[0] == verdicts[1] && !lacks_headline;
        let seen = if is_same { verdicts[0].to_string() } else { format!("{}, but {}", verdicts[0], verdicts[1]) };
        self.site.run.check(&format!("{when} both operators get the same verdict"), is_same, seen);
        Ok(second)
    }

    /// A list that names only some of 3,000 groups could hide a wrong answer, but not the lack of the right one.
    pub(super) fn check_busy_clients_are_served(&self, output: &CommandOutput) {
        let mut served = output.list_roll_call_names("served", "group");
        served.extend(output.list_roll_call_names("served", "topic"));
        let are_all = BUSY_GROUPS.iter().chain([&ORDERS]).all(|busy| served.iter().any(|name| name == busy));
        self.site.run.check("the busy topic and the busy groups are served", are_all, served.join(", "));
    }

    pub(super) fn check_no_busy_client_was_doubted(&self) {
        let doubts = self.doubts.borrow();
        let promise = "no command has called a busy topic or group silent or idle";
        self.site.run.check(promise, doubts.is_empty(), format_args!("{doubts:?}"));
    }
}
