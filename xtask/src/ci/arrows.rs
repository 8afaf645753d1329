//! Checks the dependencies between our crates, which may only point downwards, in the output of `cargo metadata`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::anyhow;
use serde_json::Value;

use crate::cargo::PACKAGE_PREFIX;

/// The crates of the test bench, each with the others of them that it may use, beside all of [`ARROWS`].
const TEST_BENCH: [(&str, &str); 15] = [
    ("trials", ""),
    ("random-changes", ""),
    ("crash-points", "random-changes"),
    ("testbed", ""),
    ("conformance", "testbed"),
    ("fetch", "testbed"),
    ("stand-ins", "testbed"),
    ("cluster", "testbed"),
    ("workload", "cluster testbed"),
    ("tour", "cluster testbed trials workload"),
    ("chaos", "crash-points stand-ins testbed trials"),
    ("demo", "random-changes stand-ins testbed trials"),
    ("fleet", "stand-ins testbed trials"),
    ("sim", "stand-ins testbed trials"),
    ("testbench", "cluster crash-points stand-ins testbed trials workload"),
];

/// All our other crates, each with those of our crates that it may use. Development dependencies count.
const ARROWS: [(&str, &str); 35] = [
    ("connection-slots", ""),
    ("launch", ""),
    ("local-process", ""),
    ("metadata-core", ""),
    ("xtask", ""),
    ("xtask-launcher", ""),
    ("fencing", "metadata-core"),
    ("kafka-common", "metadata-core"),
    ("kafka-config", "metadata-core"),
    ("pem-files", "metadata-core"),
    ("broker-registry", "fencing metadata-core"),
    ("kafka-log", "kafka-config metadata-core"),
    ("kafka-wire", "connection-slots kafka-common kafka-config metadata-core pem-files"),
    ("znodes", "fencing kafka-config metadata-core"),
    ("migration", "broker-registry fencing metadata-core"),
    ("store-kraft", "connection-slots fencing kafka-log metadata-core pem-files"),
    ("zk-session", "kafka-config metadata-core zk-servers znodes"),
    ("decisions", "broker-registry kafka-common kafka-config metadata-core migration"),
    ("store-zk", "fencing kafka-config metadata-core zk-servers zk-session znodes"),
    ("zk-servers", "local-process zk-session"),
    (
        "broker-service",
        "broker-registry decisions kafka-common kafka-config kafka-log kafka-wire metadata-core migration pem-files \
         store-kraft",
    ),
    ("fuzz", "kafka-config kafka-log kafka-wire metadata-core store-kraft store-zk znodes"),
    ("checks", "broker-service decisions kafka-common kafka-config kafka-wire launch metadata-core store-zk znodes"),
    ("diagnostics", "checks kafka-config metadata-core zk-session"),
    (
        "data-directory",
        "checks decisions diagnostics fencing kafka-common kafka-config kafka-log kafka-wire metadata-core \
         store-kraft",
    ),
    (
        "restart-control",
        "broker-service checks decisions diagnostics kafka-config kafka-wire metadata-core migration store-kraft",
    ),
    (
        "controller",
        "broker-registry broker-service checks connection-slots data-directory decisions diagnostics fencing \
         kafka-common kafka-config kafka-wire metadata-core migration restart-control store-kraft store-zk \
         zk-session znodes",
    ),
    ("rollout", "checks controller data-directory diagnostics kafka-common kafka-config metadata-core"),
    ("rollout-sim", "controller data-directory diagnostics kafka-config metadata-core restart-control rollout"),
    ("terminal", "checks controller diagnostics metadata-core migration rollout store-zk"),
    (
        "deployment",
        "checks controller data-directory decisions diagnostics kafka-config kafka-log kafka-wire launch \
         metadata-core migration rollout store-kraft terminal zk-session",
    ),
    (
        "preflight",
        "checks control-protocol controller data-directory deployment diagnostics fencing kafka-config kafka-log \
         kafka-wire metadata-core restart-control rollout store-zk zk-session znodes",
    ),
    (
        "planning",
        "checks control-protocol controller data-directory deployment diagnostics kafka-config kafka-log \
         metadata-core migration preflight restart-control rollout zk-session znodes",
    ),
    (
        "offline",
        "checks control-protocol controller data-directory deployment diagnostics fencing kafka-config kafka-log \
         kafka-wire launch metadata-core preflight store-zk terminal zk-session znodes",
    ),
    (
        "zk2kraft",
        "broker-service checks control-protocol controller data-directory deployment diagnostics kafka-config \
         kafka-log kafka-wire metadata-core migration offline planning preflight restart-control rollout rollout-sim \
         store-zk terminal zk-session znodes",
    ),
];

/// Packages that `migration` must not depend on, even indirectly, because it must not know any store.
const NOT_BELOW_MIGRATION: [&str; 5] = ["openraft", "sled", "store-kraft", "store-zk", "zookeeper-client"];

/// The packages and their dependencies.
#[derive(Debug, Default)]
struct DependencyGraph {
    /// The names, by package id.
    names: BTreeMap<String, String>,
    /// Our own packages.
    ours: BTreeSet<String>,
    /// The dependencies of each package, and whether they are only for development.
    edges: BTreeMap<String, Vec<(String, bool)>>,
}

/// All forbidden dependencies; empty if there are none.
///
/// # Errors
/// What is missing in the metadata.
pub(crate) fn wrong_arrows(metadata: &Value) -> anyhow::Result<Vec<String>> {
    let graph =
        DependencyGraph::read(metadata).ok_or_else(|| anyhow!("the output of cargo metadata is not understood"))?;
    let mut wrong = graph.between_our_crates();
    wrong.extend(graph.below_migration());
    Ok(wrong)
}

impl DependencyGraph {
    fn read(metadata: &Value) -> Option<Self> {
        let mut graph = Self::default();
        for package in metadata["packages"].as_array()? {
            let name = package["name"].as_str()?;
            graph.names.insert(text(&package["id"])?, name.strip_prefix(PACKAGE_PREFIX).unwrap_or(name).to_owned());
        }
        for id in metadata["workspace_members"].as_array()? {
            graph.ours.insert(text(id)?);
        }
        for node in metadata["resolve"]["nodes"].as_array()? {
            let mut edges = Vec::new();
            for edge in node["deps"].as_array()? {
                let kinds = edge["dep_kinds"].as_array()?;
                edges.push((text(&edge["pkg"])?, kinds.iter().all(|kind| kind["kind"] == "dev")));
            }
            graph.edges.insert(text(&node["id"])?, edges);
        }
        Some(graph)
    }

    fn name<'a>(&'a self, id: &'a str) -> &'a str {
        self.names.get(id).map_or(id, String::as_str)
    }

    fn edges(&self, id: &str) -> &[(String, bool)] {
        self.edges.get(id).map_or(&[], Vec::as_slice)
    }

    fn between_our_crates(&self) -> Vec<String> {
        let is_test_bench = |name: &str| TEST_BENCH.iter().any(|(known, _)| *known == name);
        let mut wrong = Vec::new();
        for user in &self.ours {
            let name = self.name(user);
            let Some((_, allowed)) = ARROWS.iter().chain(&TEST_BENCH).find(|(known, _)| *known == name) else {
                wrong.push(format!("{name} has no row in xtask/src/ci/arrows.rs"));
                continue;
            };
            let used = self.edges(user).iter().map(|(id, _)| id).filter(|id| *id != user && self.ours.contains(*id));
            let is_allowed =
                |used: &&str| allowed.split(' ').any(|it| it == *used) || is_test_bench(name) && !is_test_bench(used);
            for used in used.map(|id| self.name(id)).filter(|used| !is_allowed(used)) {
                wrong.push(format!("{name} must not use {used}"));
            }
        }
        wrong
    }

    fn below_migration(&self) -> Vec<String> {
        let Some(migration) = self.ours.iter().find(|id| self.name(id) == "migration") else {
            return vec!["there is no crate migration".to_owned()];
        };
        // Development dependencies only matter for the crate itself, because cargo does not build those of its
        // dependencies.
        let mut seen: BTreeSet<&str> = BTreeSet::new();
        let mut next: Vec<&str> = self.edges(migration).iter().map(|(id, _)| id.as_str()).collect();
        while let Some(id) = next.pop() {
            if seen.insert(id) {
                next.extend(self.edges(id).iter().filter(|(_, dev)| !dev).map(|(id, _)| id.as_str()));
            }
        }
        let names: BTreeSet<&str> = seen.into_iter().map(|id| self.name(id)).collect();
        let found = NOT_BELOW_MIGRATION.into_iter().filter(|name| names.contains(name));
        found.map(|name| format!("{name} must not be below migration")).collect()
    }
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A workspace with these dependencies: user, used, kind. Names without a row in `ARROWS` are third-party crates,
    /// except for those in `ours`.
    fn metadata(edges: &[(&str, &str, Option<&str>)], ours: &[&str]) -> Value {
        let mut names: BTreeSet<&str> =
            ARROWS.iter().chain(&TEST_BENCH).map(|(name, _)| *name).chain(ours.iter().copied()).collect();
        let members: Vec<_> = names.iter().map(|name| format!("{name}-id")).collect();
        names.extend(edges.iter().flat_map(|(user, used, _)| [*user, *used]));
        let packages: Vec<_> = names.iter().map(|name| json!({"id": format!("{name}-id"), "name": name})).collect();
        let node = |name: &&str| {
            let deps: Vec<_> = edges
                .iter()
                .filter(|(user, ..)| user == name)
                .map(|(_, used, kind)| json!({"pkg": format!("{used}-id"), "dep_kinds": [{"kind": kind}]}))
                .collect();
            json!({"id": format!("{name}-id"), "deps": deps})
        };
        let nodes: Vec<_> = names.iter().map(node).collect();
        json!({"packages": packages, "workspace_members": members, "resolve": {"nodes": nodes}})
    }

    fn wrong(edges: &[(&str, &str, Option<&str>)]) -> Vec<String> {
        wrong_arrows(&metadata(edges, &[])).unwrap()
    }

    #[test]
    fn arrows_downwards_are_right() {
        let edges = [
            ("testbench", "store-zk", None),
            ("testbench", "controller", None),
            ("controller", "migration", None),
            ("store-zk", "store-zk", Some("dev")),
            ("store-zk", "fencing", None),
            ("store-zk", "zookeeper-client", None),
            ("migration", "fencing", None),
            ("migration", "tokio", None),
            ("tokio", "sled", Some("dev")),
        ];
        assert_eq!(wrong(&edges), Vec::<String>::new());
    }

    #[test]
    fn each_kind_of_wrong_arrow_is_named() {
        assert_eq!(wrong(&[("store-zk", "store-kraft", None)]), ["store-zk must not use store-kraft"]);
        assert_eq!(wrong(&[("metadata-core", "fencing", Some("dev"))]), ["metadata-core must not use fencing"]);
        let through_another = [("migration", "helper", Some("dev")), ("helper", "sled", None)];
        assert_eq!(wrong(&through_another), ["sled must not be below migration"]);
        let twice = ["migration must not use store-zk", "store-zk must not be below migration"];
        assert_eq!(wrong(&[("migration", "store-zk", Some("dev"))]), twice);
        assert_eq!(wrong(&[("migration", "controller", None)]), ["migration must not use controller"]);
        assert_eq!(wrong(&[("testbed", "cluster", None)]), ["testbed must not use cluster"]);
        assert_eq!(wrong(&[("zk2kraft", "testbed", None)]), ["zk2kraft must not use testbed"]);
        let stranger = wrong_arrows(&metadata(&[], &["tools"])).unwrap();
        assert_eq!(stranger, ["tools has no row in xtask/src/ci/arrows.rs"]);
    }

    #[test]
    fn what_is_no_metadata_is_refused() {
        assert!(wrong_arrows(&json!({"packages": []})).is_err());
    }
}
