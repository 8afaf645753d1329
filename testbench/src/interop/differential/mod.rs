//! Kafka 3.9's own controller and ours migrate the same znodes, and both logs are compared record by record.
//!
//! - `content` creates the znodes, and gives each side a ZooKeeper with a copy; `odd_znodes` adds unusual ones;
//! - `kafkas` and `ours` are the two migrations; `manifest` reads Kafka's report of its own;
//! - `one_sided` tests what one of the two does not migrate;
//! - `log` divides their logs, `entry` and `compare` compare them, `known_differences` has the differences that are correct.

mod compare;
mod content;
mod entry;
mod kafkas;
mod known_differences;
mod log;
mod manifest;
mod odd_znodes;
mod one_sided;
mod ours;

use std::collections::BTreeMap;

use cluster::InteropLab;
use diagnostics::Failure;
use serde::Serialize;
use serde_json::{Value, json};
use terminal::wording::FailureText as _;
use testbed::kafka::{KafkaInstallation, TestedRelease};

use self::compare::{RecordDifference, compare};
use self::content::{SeedRecipe, ZooKeeperContent};
use self::kafkas::KafkaMigration;
use self::known_differences::{EXPLANATIONS, explain};
use self::log::MigrationLog;
#[cfg(test)]
use self::manifest::KafkaManifest;
use self::one_sided::ONE_SIDED;
use self::ours::OurMigration;
use super::PartFindings;

/// Number of differences to show; all are counted.
const SHOWN_MAX: usize = 10;

const SMALL: SeedRecipe =
    SeedRecipe { name: "small", topics: 10, partitions_per_topic: 10, odd: true, extra: &[], secret: true };

const LARGE: [SeedRecipe; 2] = [
    SeedRecipe { name: "seed-1000", topics: 100, odd: false, ..SMALL },
    SeedRecipe { name: "seed-20000", topics: 2000, odd: false, ..SMALL },
];

pub(super) async fn run(lab: &InteropLab, quick: bool) -> Result<PartFindings, Failure> {
    let kafka = lab.install_kafka(TestedRelease::V3_9).await?;
    let mut findings = PartFindings::new();
    findings.add_field("kafka", TestedRelease::V3_9.version());
    findings.add_field("our_build", OUR_BUILD);
    findings.add_line(format!(
        "Kafka {} and our controller (a {OUR_BUILD} build) migrate the same znodes:",
        TestedRelease::V3_9
    ));
    let small = compare_seed(lab, &kafka, SMALL, &mut findings).await;
    let (small, verdict) = report_failure(SMALL.name, small, &mut findings).unzip();
    let mut verdicts = Vec::from_iter(verdict);
    if quick {
        findings
            .add_line("  not tested on a small cluster: how both handle what only one of them migrates, or neither");
    } else {
        for seeded in LARGE {
            let judged = compare_seed(lab, &kafka, seeded, &mut findings).await;
            verdicts.extend(report_failure(seeded.name, judged, &mut findings).map(|(_, verdict)| verdict));
        }
        if let Some(small) = small {
            let judged = one_sided::check_cases(lab, &kafka, SMALL, &small.log, &mut findings).await;
            report_failure("what only one of us migrates", judged, &mut findings);
        }
        for (name, release) in [("real-3.9", TestedRelease::V3_9), ("real-2.4-upgraded", TestedRelease::V2_4)] {
            let judged = compare_real(lab, &kafka, name, release, &mut findings).await;
            verdicts.extend(report_failure(name, judged, &mut findings).map(|(_, verdict)| verdict));
        }
    }
    conclude(&verdicts, &mut findings);
    Ok(findings)
}

/// Reports a trial that failed before it could show anything.
fn report_failure<T>(what: &str, result: Result<T, Failure>, findings: &mut PartFindings) -> Option<T> {
    result.map_err(|failure| findings.add_not_run(format!("{what}: {}", failure.lines().join("; ")))).ok()
}

/// The build of our controller. Times of an unoptimized build are not meaningful.
const OUR_BUILD: &str = if cfg!(debug_assertions) { "debug" } else { "release" };

/// The results for one content, for programs.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct ContentVerdict {
    content: String,
    partitions: u64,
    kafka_records: u64,
    our_records: u64,
    equal: u64,
    unexplained: u64,
    explained: BTreeMap<&'static str, u64>,
    kafka_copy_seconds: f64,
    our_copy_seconds: f64,
    /// Kafka's time divided by ours.
    ratio: f64,
    /// Records about live nodes up to the end of the copy, which are not compared.
    kafka_records_of_live_nodes: BTreeMap<&'static str, u64>,
    our_records_of_live_nodes: BTreeMap<&'static str, u64>,
}

async fn compare_seed(
    lab: &InteropLab,
    kafka: &KafkaInstallation,
    seeded: SeedRecipe,
    findings: &mut PartFindings,
) -> Result<(OurMigration, ContentVerdict), Failure> {
    lab.note(format_args!("content {}", seeded.name));
    compare_content(lab, kafka, ZooKeeperContent::seed(lab, seeded).await?, findings).await
}

/// Compares migrations of what real brokers of a release write. Brokers of an old release are upgraded before the
/// migration.
async fn compare_real(
    lab: &InteropLab,
    kafka: &KafkaInstallation,
    name: &str,
    release: TestedRelease,
    findings: &mut PartFindings,
) -> Result<(OurMigration, ContentVerdict), Failure> {
    lab.note(format_args!("content {name}"));
    let first = lab.install_kafka(release).await?;
    compare_content(lab, kafka, ZooKeeperContent::create_with_brokers(lab, name, &first, kafka).await?, findings).await
}

async fn compare_content(
    lab: &InteropLab,
    kafka: &KafkaInstallation,
    content: ZooKeeperContent,
    findings: &mut PartFindings,
) -> Result<(OurMigration, ContentVerdict), Failure> {
    // One after the other, because both are measured.
    let ours = ours::migrate(lab, &content).await?;
    let kafkas = kafkas::start(lab, kafka, &content, ours.log.replicas()).await?.finish().await?;
    let (verdict, broken) = compare_migrations(&content.name, &kafkas, &ours);
    findings.add_line(line(&verdict));
    let compared = verdict.equal + verdict.unexplained + verdict.explained.values().sum::<u64>();
    findings.count_checks("a record is the same in both logs, or its difference is explained", compared);
    for what in broken {
        findings.add_problem(what);
    }
    Ok((ours, verdict))
}

/// The report about two migrations of the same content, and everything that is wrong with them.
fn compare_migrations(content: &str, kafkas: &KafkaMigration, ours: &OurMigration) -> (ContentVerdict, Vec<String>) {
    let mut broken = Vec::new();
    let bootstrap = compare(&kafkas.log.bootstrap, &ours.log.bootstrap);
    let copy = compare(&kafkas.log.copy, &ours.log.copy);
    let explained = explain(bootstrap.differences.into_iter().chain(copy.differences).collect());
    broken.extend(unexplained(content, &explained.unexplained));
    for (whose, log) in [("Kafka's", &kafkas.log), ("our", &ours.log)] {
        if let Some(entry) = log.before_its_topic() {
            broken.push(format!("{content}: in {whose} log a partition comes before its topic: {}", entry.object()));
        }
    }
    let orders = [kafkas.log.families(), ours.log.families()];
    if orders[0] != orders[1] {
        broken
            .push(format!("{content}: the families come in another order: Kafka {:?}, we {:?}", orders[0], orders[1]));
    }
    broken.extend(miscounted(content, "Kafka", &kafkas.manifest.by_type, &kafkas.log));
    broken.extend(miscounted(content, "our controller", &ours.by_type, &ours.log));
    let count = |log: &MigrationLog| (log.bootstrap.len() + log.copy.len()) as u64;
    let verdict = ContentVerdict {
        content: content.to_owned(),
        partitions: kafkas.log.versions("PARTITION_RECORD").values().sum(),
        kafka_records: count(&kafkas.log),
        our_records: count(&ours.log),
        equal: bootstrap.equal + copy.equal,
        unexplained: explained.unexplained.len() as u64,
        explained: explained.counts,
        kafka_copy_seconds: kafkas.manifest.seconds,
        our_copy_seconds: ours.seconds,
        ratio: if ours.seconds > 0.0 { kafkas.manifest.seconds / ours.seconds } else { 0.0 },
        kafka_records_of_live_nodes: kafkas.log.of_live_nodes.clone(),
        our_records_of_live_nodes: ours.log.of_live_nodes.clone(),
    };
    (verdict, broken)
}

fn unexplained(content: &str, differences: &[RecordDifference]) -> Option<String> {
    if differences.is_empty() {
        return None;
    }
    let shown: Vec<Value> = differences.iter().take(SHOWN_MAX).map(RecordDifference::object).collect();
    let count = differences.len();
    let shown = json!(shown);
    Some(format!("{content}: {count} differences that nothing explains, the first: {shown}"))
}

/// Records that frame the copy. Both controllers leave them out of their counts; Kafka also leaves out the last one.
const FRAME: [&str; 3] = ["BEGIN_TRANSACTION_RECORD", "END_TRANSACTION_RECORD", "ZK_MIGRATION_STATE_RECORD"];

/// Checks that a controller wrote what it reported. This also shows that we read its log completely.
fn miscounted(content: &str, whose: &str, said: &BTreeMap<String, u64>, log: &MigrationLog) -> Option<String> {
    let framed = |counts: &BTreeMap<String, u64>| {
        let mut counts = counts.clone();
        counts.retain(|name, _| !FRAME.contains(&name.as_str()));
        counts
    };
    let said = framed(said);
    let read = framed(&log.by_type());
    (said != read).then(|| format!("{content}: {whose} reports that it copied {said:?}, but its log has {read:?}"))
}

fn line(verdict: &ContentVerdict) -> String {
    let ContentVerdict { content, partitions, kafka_records, our_records, equal, unexplained, explained, .. } = verdict;
    let explained: u64 = explained.values().sum();
    format!(
        "  {content}: {partitions} partitions; records: Kafka {kafka_records}, we {our_records}, {equal} equal, \
         {explained} differences explained, {unexplained} not; copied in {:.2} s by Kafka, in {:.2} s by us \
         ({:.1} times as fast)",
        verdict.kafka_copy_seconds, verdict.our_copy_seconds, verdict.ratio
    )
}

fn conclude(verdicts: &[ContentVerdict], findings: &mut PartFindings) {
    findings.add_field("contents", verdicts);
    let mut explanations = Vec::new();
    for explanation in EXPLANATIONS {
        let count: u64 = verdicts.iter().filter_map(|verdict| verdict.explained.get(explanation.name)).sum();
        findings.add_line(format!("  explained: {} ({count}): {}", explanation.name, explanation.reason));
        explanations.push(json!({"name": explanation.name, "count": count, "reason": explanation.reason}));
    }
    findings.add_field("explanations", explanations);
    let mut live: BTreeMap<&str, u64> = BTreeMap::new();
    for (name, count) in verdicts.iter().flat_map(|verdict| &verdict.kafka_records_of_live_nodes) {
        *live.entry(name).or_default() += count;
    }
    let live: Vec<String> = live.iter().map(|(name, count)| format!("{name} ({count})")).collect();
    findings.add_line(format!("  not compared: what Kafka writes about live nodes: {}", live.join(", ")));
    for case in ONE_SIDED {
        findings.add_line(format!("  left out: {}: Kafka {}; we {}", case.what, case.kafka_does, case.we_do()));
    }
    let left_out =
        ONE_SIDED.iter().map(|case| json!({"what": case.what, "kafka": case.kafka_does, "we": case.we_do()}));
    findings.add_field("left_out", left_out.collect::<Vec<_>>());
}

#[cfg(test)]
mod tests {
    use metadata_core::id::NodeId;
    use metadata_core::record::{ConfigRecord, MetadataRecord};

    use super::entry::ComparableRecord;
    use super::entry::tests::{entry, partition, topic};
    use super::*;

    fn records() -> Vec<ComparableRecord> {
        let config = ConfigRecord {
            resource_type: 4,
            name: "ssl.key.password".into(),
            value: Some("hunter2".into()),
            ..Default::default()
        };
        vec![entry(topic("a", 1)), entry(partition(1, 0)), entry(config)]
    }

    /// A log whose copy has these records, and whose controller counted correctly.
    fn ours(copy: Vec<ComparableRecord>) -> OurMigration {
        let log = MigrationLog { copy, ..Default::default() };
        OurMigration { by_type: log.by_type(), log, seconds: 0.5 }
    }

    fn kafkas(copy: Vec<ComparableRecord>) -> KafkaMigration {
        let log = MigrationLog { copy, ..Default::default() };
        let manifest = KafkaManifest { records: 0, seconds: 2.0, batches: 1, by_type: log.by_type() };
        KafkaMigration { log, manifest }
    }

    fn broken(kafka: Vec<ComparableRecord>, our: Vec<ComparableRecord>) -> Vec<String> {
        compare_migrations("x", &kafkas(kafka), &ours(our)).1
    }

    #[test]
    fn what_failed_on_its_way_did_not_run() {
        let mut findings = PartFindings::new();
        findings.count_checks("it works", 1);
        assert_eq!(report_failure("a", Ok(1), &mut findings), Some(1));
        assert_eq!(findings.verdict(), crate::interop::RunVerdict::Holds);
        assert_eq!(report_failure::<i32>("b", Err(Failure::failed("no Java")), &mut findings), None);
        assert!(findings.list_not_run()[0].starts_with("b: "));
    }

    #[test]
    fn two_equal_logs_hold_and_are_timed() {
        let (verdict, broken) = compare_migrations("x", &kafkas(records()), &ours(records()));
        assert_eq!(broken, Vec::<String>::new());
        assert_eq!((verdict.equal, verdict.unexplained, verdict.partitions), (3, 0, 1));
        assert_eq!(verdict.ratio, 4.0);
    }

    #[test]
    fn a_missing_an_extra_a_doubled_and_a_changed_record_are_broken() {
        for at in 0..records().len() {
            let mut fewer = records();
            let mut more = records();
            fewer.remove(at);
            more.insert(at, more[at].clone());
            for (kafka, our) in
                [(records(), fewer.clone()), (fewer, records()), (more.clone(), records()), (records(), more)]
            {
                assert!(broken(kafka, our)[0].contains("1 differences that nothing explains"), "{at}");
            }
        }
        let mut changed = records();
        let MetadataRecord::Partition(partition) = &mut changed[1].record.record else { unreachable!() };
        partition.leader = NodeId(2);
        assert!(broken(records(), changed)[0].contains("field leader"));
    }

    #[test]
    fn what_is_shown_of_a_difference_has_no_secret() {
        let mut changed = records();
        let MetadataRecord::Config(config) = &mut changed[2].record.record else { unreachable!() };
        config.value = Some("hunter3".into());
        let shown = broken(records(), changed).join(" ");
        assert!(shown.contains("ssl.key.password") && shown.contains("field value"), "{shown}");
        assert!(!shown.contains("hunter"), "{shown}");
    }

    #[test]
    fn an_order_that_matters_and_a_count_that_is_wrong_are_broken() {
        let mut turned = records();
        turned.swap(0, 1);
        assert!(broken(records(), turned)[0].contains("before its topic"));
        let mut other = records();
        other.rotate_right(1);
        assert!(broken(records(), other)[0].contains("in another order"));

        let mut kafkas = kafkas(records());
        kafkas.manifest.by_type.insert("TOPIC_RECORD".to_owned(), 2);
        assert!(compare_migrations("x", &kafkas, &ours(records())).1[0].contains("Kafka reports that it copied"));
        let mut ours = ours(records());
        ours.by_type.remove("PARTITION_RECORD");
        let kafkas = self::kafkas(records());
        assert!(compare_migrations("x", &kafkas, &ours).1[0].contains("our controller reports that it copied"));
    }
}
