//! Metrics in Prometheus' text format.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

/// A metric with its present values.
#[derive(Debug, Clone, PartialEq)]
pub struct MetricFamily {
    /// The metric's name, for a counter without `_total`.
    pub name: &'static str,
    /// What it measures, in a sentence without a full stop.
    pub help: &'static str,
    /// Whether it only grows.
    pub is_counter: bool,
    /// The values, each with its labels; empty while they are unknown.
    pub values: Vec<(Vec<(&'static str, String)>, f64)>,
}

impl MetricFamily {
    /// One value without labels, if it is known.
    pub(crate) fn gauge(name: &'static str, help: &'static str, value: Option<f64>) -> Self {
        Self::labelled(name, help, value.map(|value| (Vec::new(), value)))
    }

    /// A value that only grows.
    pub(crate) fn counter(name: &'static str, help: &'static str, value: Option<f64>) -> Self {
        Self { is_counter: true, ..Self::gauge(name, help, value) }
    }

    /// The present one of several states, as the value 1 with the state as a label.
    pub(crate) fn state(name: &'static str, help: &'static str, label: &'static str, state: &str) -> Self {
        Self::labelled(name, help, [(vec![(label, state.to_owned())], 1.0)])
    }

    pub(crate) fn labelled(
        name: &'static str,
        help: &'static str,
        values: impl IntoIterator<Item = (Vec<(&'static str, String)>, f64)>,
    ) -> Self {
        Self { name, help, is_counter: false, values: values.into_iter().collect() }
    }
}

#[derive(Debug)]
struct MetricCollector(Vec<MetricFamily>);

impl Collector for MetricCollector {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        encode_families(&self.0, encoder)
    }
}

/// Writes the metrics that have values.
pub(crate) fn encode_families(families: &[MetricFamily], mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
    for MetricFamily { name, help, is_counter, values } in families.iter().filter(|family| !family.values.is_empty()) {
        let kind = if *is_counter { MetricType::Counter } else { MetricType::Gauge };
        let mut metric = encoder.encode_descriptor(name, help, None, kind)?;
        let encode = |metric: &mut MetricEncoder<'_>, value: &f64| {
            if *is_counter {
                metric.encode_counter::<NoLabelSet, _, f64>(value, None)
            } else {
                metric.encode_gauge(value)
            }
        };
        for (labels, value) in values {
            if labels.is_empty() {
                encode(&mut metric, value)?;
            } else {
                encode(&mut metric.encode_family(labels)?, value)?;
            }
        }
    }
    Ok(())
}

/// The metrics in the format that Prometheus reads.
pub(crate) fn encode_metrics(families: Vec<MetricFamily>) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(MetricCollector(families)));
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_known_has_no_line() {
        let text = encode_metrics(vec![
            MetricFamily::gauge("known", "Known", Some(7.0)),
            MetricFamily::gauge("unknown", "Unknown", None),
            MetricFamily::counter("counted", "Counted", Some(2.0)),
            MetricFamily::state("state", "State", "state", "DUAL_WRITE"),
        ]);
        let text = text.unwrap();
        let values: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(values, ["known 7.0", "counted_total 2.0", "state{state=\"DUAL_WRITE\"} 1.0"]);
        assert!(text.contains("# TYPE counted_total counter") && !text.contains("unknown"), "{text}");
    }
}
