//! Checks the dependencies between our crates, which may only point downwards, in the output of `cargo metadata`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::anyhow;
use serde_json::Value;

use crate::cargo::PACKAGE_PREFIX;

/// The crates of the test bench, each with the other such crates that it may use. They may also use every crate in
/// [`ARROWS`].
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
const ARROWS: [(&str, &str); 37] = [
    ("connection-slots", ""),
    ("diagnostics", ""),
    ("local-process", ""),
    ("metadata-core", ""),
    ("xtask", "trials"),
    ("xtask-launcher", ""),
    ("fencing", "metadata-core"),
    ("kafka-common", "metadata-core"),
    ("kafka-config", "diagnostics metadata-core"),
    ("pem-files", "metadata-core"),
    ("broker-registry", "metadata-core"),
    ("kafka-log", "kafka-config metadata-core"),
    ("kafka-wire", "connection-slots kafka-common kafka-config metadata-core pem-files"),
    ("launch", "kafka-config metadata-core"),
    ("znodes", "fencing kafka-config metadata-core"),
    ("checks", "diagnostics kafka-common kafka-config kafka-wire metadata-core znodes"),
    ("decisions", "broker-registry kafka-common kafka-config metadata-core"),
    ("migration", "broker-registry fencing metadata-core"),
    ("store-kraft", "connection-slots fencing kafka-log metadata-core migration pem-files"),
    ("zk-session", "diagnostics kafka-config metadata-core pem-files zk-servers znodes"),
    (
        "broker-service",
        "broker-registry decisions kafka-common kafka-config kafka-log kafka-wire metadata-core migration pem-files \
         store-kraft",
    ),
    ("control-protocol", "diagnostics kafka-config metadata-core migration"),
    ("store-zk", "fencing kafka-config metadata-core zk-servers zk-session znodes"),
    ("zk-servers", "local-process zk-session"),
    (
        "data-directory",
        "checks control-protocol decisions diagnostics fencing kafka-common kafka-config kafka-log kafka-wire \
         metadata-core store-kraft",
    ),
    ("fuzz", "kafka-config kafka-log kafka-wire metadata-core store-kraft store-zk znodes"),
    (
        "restart-control",
        "broker-service checks control-protocol decisions diagnostics kafka-config kafka-wire metadata-core migration \
         store-kraft",
    ),
    ("rollout", "checks control-protocol diagnostics kafka-common kafka-config metadata-core"),
    ("terminal", "checks control-protocol diagnostics metadata-core migration"),
    (
        "controller-engine",
        "broker-registry broker-service checks connection-slots control-protocol data-directory decisions diagnostics \
         fencing kafka-common kafka-config kafka-wire metadata-core migration restart-control store-kraft store-zk \
         zk-session znodes",
    ),
    (
        "deployment",
        "checks control-protocol controller-engine data-directory diagnostics kafka-common kafka-config kafka-log kafka-wire \
         launch metadata-core rollout store-kraft zk-session",
    ),
    ("rollout-sim", "control-protocol diagnostics kafka-config metadata-core restart-control rollout"),
    (
        "preflight",
        "checks control-protocol controller-engine data-directory deployment diagnostics kafka-config kafka-log \
         kafka-wire metadata-core restart-control rollout zk-session znodes",
    ),
    (
        "offline",
        "checks control-protocol controller-engine data-directory deployment diagnostics fencing kafka-config kafka-log \
         kafka-wire launch metadata-core preflight store-zk terminal zk-session znodes",
    ),
    (
        "planning",
        "checks control-protocol controller-engine data-directory deployment diagnostics kafka-config kafka-log \
         metadata-core migration preflight restart-control rollout zk-session znodes",
    ),
    (
        "controller",
        "broker-service checks control-protocol controller-engine data-directory deployment diagnostics kafka-config \
         metadata-core migration preflight rollout store-zk",
    ),
    (
        "zk2kraft",
        "checks control-protocol controller controller-engine data-directory deployment diagnostics kafka-config \
         kafka-log kafka-wire metadata-core migration offline planning preflight restart-control rollout rollout-sim \
         store-zk terminal zk-session znodes",
    ),
];

/// Crates, each with the packages that must not be below it, even indirectly or for its tests.
const NOT_BELOW: [(&str, &[&str]); 6] = [
    // It must not know any store.
    ("migration", &["openraft", "sled", "store-kraft", "store-zk", "zookeeper-client"]),
    ("decisions", &["migration"]),
    ("checks", &["broker-service", "controller-engine", "decisions", "store-kraft", "store-zk"]),
    ("control-protocol", &["broker-service", "controller-engine", "store-kraft", "store-zk"]),
    ("rollout", &["broker-service", "controller-engine", "store-kraft", "store-zk"]),
    ("terminal", &["broker-service", "controller-engine", "rollout", "store-kraft", "store-zk"]),
];

/// The same for crates whose tests may use those packages.
const NOT_BELOW_OUTSIDE_TESTS: [(&str, &[&str]); 1] = [("deployment", &["controller-engine", "terminal"])];

/// The program, at the top of every chain of the product.
const PROGRAM: &str = "zk2kraft";

/// The crate that other programs depend on. With its feature `operator` it is above the operator's side too.
const LIBRARY: &str = "controller";

/// How many of our crates the longest chain may have, the program included. They compile one after the other.
const CHAIN_CRATES_MAX: usize = 10;

/// The folder of the operator's side.
const OPERATOR_FOLDER: &str = "libs/operator";

/// The folders whose crates must not use the operator's side.
const FOLDERS_BELOW_OPERATOR: [&str; 3] = ["libs/controller", "libs/kafka", "libs/shared"];

/// The packages and their dependencies.
#[derive(Debug, Default)]
struct DependencyGraph {
    /// The names, by package id.
    names: BTreeMap<String, String>,
    /// The paths of their `Cargo.toml`, by package id.
    manifests: BTreeMap<String, PathBuf>,
    /// Our own packages.
    ours: BTreeSet<String>,
    /// The direct dependencies, by package id.
    edges: BTreeMap<String, Vec<DependencyEdge>>,
}

/// A direct dependency of a package.
#[derive(Debug)]
struct DependencyEdge {
    /// The id of the package that is used.
    id: String,
    /// Whether it is only a development dependency.
    is_dev: bool,
}

/// Which of a crate's direct dependencies a rule applies to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DependencyScope {
    WithTests,
    WithoutTests,
}

/// All forbidden dependencies; empty if there are none.
///
/// # Errors
/// What is missing in the metadata.
pub(crate) fn find_wrong_arrows(metadata: &Value) -> anyhow::Result<Vec<String>> {
    let graph =
        DependencyGraph::read(metadata).ok_or_else(|| anyhow!("the output of cargo metadata is not understood"))?;
    let mut wrong = graph.find_unlisted_dependencies();
    for (name, forbidden) in NOT_BELOW {
        wrong.extend(graph.find_below(name, forbidden, DependencyScope::WithTests));
    }
    for (name, forbidden) in NOT_BELOW_OUTSIDE_TESTS {
        wrong.extend(graph.find_below(name, forbidden, DependencyScope::WithoutTests));
    }
    wrong.extend(graph.find_uses_of_operator_side());
    wrong.extend(graph.find_overlong_chain());
    Ok(wrong)
}

impl DependencyGraph {
    fn read(metadata: &Value) -> Option<Self> {
        let mut graph = Self::default();
        for package in metadata["packages"].as_array()? {
            let name = package["name"].as_str()?;
            graph
                .names
                .insert(read_string(&package["id"])?, name.strip_prefix(PACKAGE_PREFIX).unwrap_or(name).to_owned());
            graph.manifests.insert(read_string(&package["id"])?, package["manifest_path"].as_str()?.into());
        }
        for id in metadata["workspace_members"].as_array()? {
            graph.ours.insert(read_string(id)?);
        }

        for node in metadata["resolve"]["nodes"].as_array()? {
            let mut edges = Vec::new();
            for edge in node["deps"].as_array()? {
                let kinds = edge["dep_kinds"].as_array()?;
                let is_dev = kinds.iter().all(|kind| kind["kind"] == "dev");
                edges.push(DependencyEdge { id: read_string(&edge["pkg"])?, is_dev });
            }
            graph.edges.insert(read_string(&node["id"])?, edges);
        }
        Some(graph)
    }

    fn name<'a>(&'a self, id: &'a str) -> &'a str {
        self.names.get(id).map_or(id, String::as_str)
    }

    fn edges(&self, id: &str) -> &[DependencyEdge] {
        self.edges.get(id).map_or(&[], Vec::as_slice)
    }

    fn find_unlisted_dependencies(&self) -> Vec<String> {
        let is_test_bench = |name: &str| TEST_BENCH.iter().any(|(known, _)| *known == name);
        let mut wrong = Vec::new();
        for user in &self.ours {
            let name = self.name(user);
            let Some((_, allowed)) = ARROWS.iter().chain(&TEST_BENCH).find(|(known, _)| *known == name) else {
                wrong.push(format!("{name} has no row in xtask/src/ci/arrows.rs"));
                continue;
            };
            for edge in self.edges(user) {
                if edge.id == *user || !self.ours.contains(&edge.id) {
                    continue;
                }
                let used = self.name(&edge.id);
                let is_listed = allowed.split(' ').any(|listed| listed == used);
                let is_test_bench_using_product = is_test_bench(name) && !is_test_bench(used);
                if !is_listed && !is_test_bench_using_product {
                    wrong.push(format!("{name} must not use {used}"));
                }
            }
        }
        wrong
    }

    fn find_crate(&self, name: &str) -> Option<&str> {
        self.ours.iter().map(String::as_str).find(|id| self.name(id) == name)
    }

    /// The dependencies of a package, without those for development.
    fn list_normal_dependencies(&self, id: &str) -> impl Iterator<Item = &str> {
        self.edges(id).iter().filter(|edge| !edge.is_dev).map(|edge| edge.id.as_str())
    }

    /// A message for each `forbidden` package on which the crate `name` depends, directly or indirectly.
    fn find_below(&self, name: &str, forbidden: &[&str], scope: DependencyScope) -> Vec<String> {
        let Some(top) = self.find_crate(name) else {
            return vec![format!("there is no crate {name}")];
        };

        // Development dependencies only matter for the crate itself, because cargo does not build those of its
        // dependencies.
        let direct = self.edges(top).iter().filter(|edge| scope == DependencyScope::WithTests || !edge.is_dev);
        let mut next: Vec<&str> = direct.map(|edge| edge.id.as_str()).collect();
        let mut seen: BTreeSet<&str> = BTreeSet::new();
        while let Some(id) = next.pop() {
            if seen.insert(id) {
                next.extend(self.list_normal_dependencies(id));
            }
        }

        let names: BTreeSet<&str> = seen.into_iter().map(|id| self.name(id)).collect();
        let found = forbidden.iter().filter(|package| names.contains(**package));
        found.map(|package| format!("{package} must not be below {name}")).collect()
    }

    /// Whether the package's own folder is directly in `folder`.
    fn is_in(&self, id: &str, folder: &str) -> bool {
        let group = self.manifests.get(id).and_then(|manifest| manifest.ancestors().nth(2));
        group.is_some_and(|group| group.ends_with(folder))
    }

    fn find_uses_of_operator_side(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for user in self.ours.iter().filter(|user| self.name(user) != LIBRARY) {
            let Some(folder) = FOLDERS_BELOW_OPERATOR.into_iter().find(|folder| self.is_in(user, folder)) else {
                continue;
            };
            for DependencyEdge { id: used, .. } in self.edges(user) {
                if self.is_in(used, OPERATOR_FOLDER) {
                    wrong.push(format!(
                        "{} is in {folder}, so it must not use {} in {OPERATOR_FOLDER}",
                        self.name(user),
                        self.name(used)
                    ));
                }
            }
        }
        wrong
    }

    fn find_overlong_chain(&self) -> Option<String> {
        let Some(program) = self.find_crate(PROGRAM) else {
            return Some(format!("there is no crate {PROGRAM}"));
        };
        let chain = self.find_longest_chain(program, &mut BTreeMap::new());
        if chain.len() <= CHAIN_CRATES_MAX {
            return None;
        }
        Some(format!("a chain has more than {CHAIN_CRATES_MAX} crates: {}", chain.join(" > ")))
    }

    /// The names in the longest chain of our crates that begins at `id`. Cargo allows no cycle outside of tests.
    fn find_longest_chain<'a>(&'a self, id: &'a str, known: &mut BTreeMap<&'a str, Vec<&'a str>>) -> Vec<&'a str> {
        if let Some(chain) = known.get(id) {
            return chain.clone();
        }
        let mut longest = Vec::new();
        for used in self.list_normal_dependencies(id).filter(|used| self.ours.contains(*used)) {
            let chain = self.find_longest_chain(used, known);
            if chain.len() > longest.len() {
                longest = chain;
            }
        }
        longest.insert(0, self.name(id));
        known.insert(id, longest.clone());
        longest
    }
}

fn read_string(value: &Value) -> Option<String> {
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
        let package = |name: &&str| {
            let folder = match *name {
                "rollout" => "libs/operator",
                "restart-control" => "libs/controller",
                _ => "elsewhere",
            };
            json!({"id": format!("{name}-id"), "name": name, "manifest_path": format!("/src/{folder}/{name}/Cargo.toml")})
        };
        let packages: Vec<_> = names.iter().map(package).collect();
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
        find_wrong_arrows(&metadata(edges, &[])).unwrap()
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
        let stranger = find_wrong_arrows(&metadata(&[], &["tools"])).unwrap();
        assert_eq!(stranger, ["tools has no row in xtask/src/ci/arrows.rs"]);
    }

    #[test]
    fn the_rules_and_the_operators_side_build_without_a_controller() {
        for name in ["checks", "control-protocol", "rollout", "terminal"] {
            for below in ["broker-service", "controller-engine", "store-kraft", "store-zk"] {
                let through_another = [(name, "helper", Some("dev")), ("helper", below, None)];
                assert_eq!(wrong(&through_another), [format!("{below} must not be below {name}")]);
            }
        }
        let for_tests = [("deployment", "helper", Some("dev")), ("helper", "terminal", None)];
        assert_eq!(wrong(&for_tests), Vec::<String>::new());
        let for_all = [("deployment", "helper", None), ("helper", "terminal", None)];
        assert_eq!(wrong(&for_all), ["terminal must not be below deployment"]);
    }

    #[test]
    fn a_controller_does_not_use_the_operators_side() {
        let expected = [
            "restart-control must not use rollout",
            "restart-control is in libs/controller, so it must not use rollout in libs/operator",
        ];
        assert_eq!(wrong(&[("restart-control", "rollout", Some("dev"))]), expected);
        assert_eq!(wrong(&[("zk2kraft", "rollout", None)]), Vec::<String>::new());
    }

    #[test]
    fn a_chain_has_at_most_ten_crates() {
        let names = ["zk2kraft", "a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
        let find_chain = |count: usize, last_kind| {
            let mut edges: Vec<_> = names[..count].windows(2).map(|pair| (pair[0], pair[1], None)).collect();
            edges.last_mut().unwrap().2 = last_kind;
            // Neither a shorter way nor a third-party crate counts.
            edges.extend([("zk2kraft", "i", None), (names[count - 1], "tokio", None)]);
            DependencyGraph::read(&metadata(&edges, &names[1..])).unwrap().find_overlong_chain()
        };
        assert_eq!(find_chain(10, None), None);
        assert_eq!(find_chain(11, Some("dev")), None);
        assert_eq!(find_chain(11, None).unwrap(), format!("a chain has more than 10 crates: {}", names.join(" > ")));
    }

    #[test]
    fn what_is_no_metadata_is_refused() {
        assert!(find_wrong_arrows(&json!({"packages": []})).is_err());
    }
}
