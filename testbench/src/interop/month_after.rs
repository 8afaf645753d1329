//! What both scenarios `month-after` share: the runbook's commands, and a real Prometheus with the alerts that we advise.

use diagnostics::Failure;
use serde_json::Value;

/// A page that `migrate` has written.
pub(super) struct Runbook(pub(super) String);

impl Runbook {
    /// The blocks in this language below a heading.
    pub(super) fn list_blocks(&self, heading: &str, language: &str) -> Result<Vec<String>, Failure> {
        let missing = || Failure::failed(format!("the runbook has no {language} below \"{heading}\""));
        let section = self.0.split("\n## ").find(|section| section.starts_with(heading)).ok_or_else(missing)?;
        let opening = format!("```{language}\n");
        let blocks = Vec::from_iter(
            section.split(&opening).skip(1).filter_map(|block| block.split("```").next()).map(str::to_owned),
        );
        if blocks.is_empty() { Err(missing()) } else { Ok(blocks) }
    }

    /// A script that pastes the page's functions in its `folder`, and then each of these texts. It ends at one that fails.
    pub(super) fn paste(&self, folder: &str, texts: &[&str]) -> Result<String, Failure> {
        let mut script = format!(
            "set +e +o pipefail; cd {folder}\n{}",
            self.list_blocks("Before any other section", "bash")?.concat()
        );
        for text in texts {
            script += &format!("{{\n{text}\n}} </dev/null || exit\n");
        }
        Ok(script)
    }
}

/// The file of a Prometheus that scrapes these targets in one job, and has `kafka-alerts.yml` beside it.
pub(super) fn render_prometheus_file(targets: &[String]) -> String {
    let job = serde_json::json!({"job_name": "kafka", "static_configs": [{"targets": targets}]});
    format!(
        "global: {{scrape_interval: 5s, evaluation_interval: 5s}}\nrule_files: [kafka-alerts.yml]\nscrape_configs: [{job}]\n"
    )
}

/// The alerts that have fired since Prometheus was started.
pub(super) const FIRED: &str = "count_over_time(ALERTS{alertstate=\"firing\"}[3h])";

/// Those whose condition holds now.
pub(super) const ACTIVE: &str = "ALERTS";

/// Has a value if the alerts have seen an active controller, so that their silence means something.
pub(super) const SEES_CONTROLLER: &str = "sum(kafka_controller_kafkacontroller_activecontrollercount) == 1";

/// The arguments of `promtool` for a query.
pub(super) fn render_query(query: &str) -> String {
    format!("query instant --format json http://127.0.0.1:9990 '{query}'")
}

/// The name of the alert in each row of what that has printed. A row without one has an empty name.
pub(super) fn list_alerts(printed: &str) -> Result<Vec<String>, Failure> {
    let rows: Vec<Value> = serde_json::from_str(printed).map_err(Failure::from_error)?;
    Ok(rows.iter().map(|row| row["metric"]["alertname"].as_str().unwrap_or_default().to_owned()).collect())
}
