//! What users see of the stable crates: all that is public, and that they can reach without passing a `#[doc(hidden)]`.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use serde_json::Value;

/// How much a crate shows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct InterfaceSize {
    /// Types, traits, functions, constants and macros that the crate defines.
    pub(super) items: usize,
    /// The functions of its types and traits, without those that implement a trait.
    pub(super) methods: usize,
    pub(super) traits: usize,
}

/// The stable crates together.
pub(super) struct StableInterface {
    /// In the order of the crates.
    pub(super) sizes: Vec<InterfaceSize>,
    /// A line for each visible signature or re-export that names a hidden type, or one of an unstable crate.
    pub(super) leaks: BTreeSet<String>,
}

impl StableInterface {
    /// Examines rustdoc's JSON of all stable crates, which must include the private and the hidden items.
    pub(super) fn of<'a>(
        crates: impl Iterator<Item = &'a Value>,
        unstable_crates: &BTreeSet<String>,
    ) -> anyhow::Result<Self> {
        let crates: Vec<_> = crates.map(VisibleCrate::of).collect::<anyhow::Result<_>>()?;
        let is_unstable = |path: &str| unstable_crates.contains(find_crate_name(path));
        let is_hidden = |path: &str| {
            crates.iter().any(|stable| stable.name == find_crate_name(path) && !stable.paths.contains(path))
        };

        let mut leaks = BTreeSet::new();
        for signature in crates.iter().flat_map(|stable| &stable.signatures) {
            // Rustdoc does not show such an implementation.
            if signature.condition.iter().any(|path| is_hidden(path)) {
                continue;
            }
            for path in &signature.named {
                if is_unstable(path) {
                    leaks.insert(format!("{} names {path}, of a crate that is not stable", signature.owner));
                } else if is_hidden(path) {
                    leaks.insert(format!("{} names {path}, which is hidden", signature.owner));
                }
            }
        }
        Ok(Self { sizes: crates.iter().map(|stable| stable.size).collect(), leaks })
    }
}

fn find_crate_name(path: &str) -> &str {
    path.split("::").next().unwrap_or(path)
}

/// The types and traits that an item names, by the paths of their definitions.
struct VisibleSignature {
    owner: String,
    named: BTreeSet<String>,
    /// For a part of a trait's implementation: what its header names.
    condition: BTreeSet<String>,
}

struct VisibleCrate<'a> {
    json: &'a Value,
    name: &'a str,
    /// Where the visible items are defined.
    paths: BTreeSet<String>,
    signatures: Vec<VisibleSignature>,
    size: InterfaceSize,
}

impl<'a> VisibleCrate<'a> {
    fn of(json: &'a Value) -> anyhow::Result<Self> {
        let root = &json["index"][json["root"].to_string()];
        let name = root["name"].as_str().context("rustdoc's JSON has no root")?;
        ensure!(root["inner"]["module"]["items"].is_array(), "the root of {name} is not a module in rustdoc's JSON");
        let mut visible =
            Self { json, name, paths: BTreeSet::new(), signatures: Vec::new(), size: InterfaceSize::default() };
        visible.add_item(root);
        Ok(visible)
    }

    fn find_path(&self, id: &Value) -> Option<String> {
        let parts = self.json["paths"][id.to_string()]["path"].as_array()?;
        Some(parts.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("::"))
    }

    /// Those of these items that the crate defines, and that are neither private nor hidden.
    fn list_shown(&self, ids: &'a Value) -> Vec<&'a Value> {
        let json = self.json;
        let items = ids.as_array().into_iter().flatten().map(|id| &json["index"][id.to_string()]);
        items.filter(|item| is_shown(item)).collect()
    }

    fn add_item(&mut self, item: &'a Value) {
        let (kind, content) = split_kind(item);
        if kind == "use" {
            return self.add_reexport(content);
        }
        let Some(path) = self.find_path(&item["id"]) else { return };
        if !self.paths.insert(path.clone()) {
            return;
        }
        if kind == "module" {
            for member in self.list_shown(&content["items"]) {
                self.add_item(member);
            }
            return;
        }

        self.size.items += 1;
        self.size.traits += usize::from(kind == "trait");
        self.add_signature(&path, item, &BTreeSet::new());
        for implementation in self.list_shown(&content["impls"]) {
            self.add_implementation(&path, implementation);
        }
    }

    fn add_reexport(&mut self, reexport: &'a Value) {
        let target = &self.json["index"][reexport["id"].to_string()];
        if target["crate_id"] != 0 {
            let named = self.find_path(&reexport["id"]).into_iter().collect();
            let owner = format!("a re-export in {}", self.name);
            self.signatures.push(VisibleSignature { owner, named, condition: BTreeSet::new() });
        } else if is_shown(target) || reexport["is_glob"] == true {
            self.add_item(target);
        }
    }

    fn add_implementation(&mut self, owner: &str, implementation: &'a Value) {
        let (_, content) = split_kind(implementation);
        if content["is_synthetic"] == true || !content["blanket_impl"].is_null() {
            return;
        }
        let mut condition = BTreeSet::new();
        if !content["trait"].is_null() {
            self.collect_named(content, &mut condition);
        }
        self.add_signature(owner, implementation, &condition);
    }

    /// Adds the signature of an item, and those of its fields, variants and methods.
    fn add_signature(&mut self, owner: &str, item: &'a Value, condition: &BTreeSet<String>) {
        let (_, content) = split_kind(item);
        let mut named = BTreeSet::new();
        self.collect_named(content, &mut named);
        self.signatures.push(VisibleSignature { owner: owner.to_owned(), named, condition: condition.clone() });

        let shape = &content["kind"];
        let lists = [
            &content["items"],
            &content["variants"],
            &shape["tuple"],
            &shape["plain"]["fields"],
            &shape["struct"]["fields"],
        ];
        for list in lists {
            for member in self.list_shown(list) {
                let is_own_method = split_kind(member).0 == "function" && condition.is_empty();
                self.size.methods += usize::from(is_own_method);
                self.add_signature(
                    &format!("{owner}::{}", member["name"].as_str().unwrap_or_default()),
                    member,
                    condition,
                );
            }
        }
    }

    /// Wherever the JSON refers to a type or a trait, it has an object with an id and a path.
    fn collect_named(&self, value: &Value, named: &mut BTreeSet<String>) {
        if value["path"].is_string() {
            named.extend(self.find_path(&value["id"]));
        }
        let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
        for part in fields.chain(value.as_array().into_iter().flatten()) {
            self.collect_named(part, named);
        }
    }
}

fn split_kind(item: &Value) -> (&str, &Value) {
    match item["inner"].as_object().and_then(|inner| inner.iter().next()) {
        Some((kind, content)) => (kind, content),
        None => ("", &Value::Null),
    }
}

/// Variants, implementations and the members of traits have the visibility `default`: that of what they belong to.
fn is_shown(item: &Value) -> bool {
    let is_public = item["visibility"] == "public" || item["visibility"] == "default";
    let mut attributes = item["attrs"].as_array().into_iter().flatten();
    item["crate_id"] == 0 && is_public && !attributes.any(|attribute| attribute["other"] == "#[doc(hidden)]")
}

#[cfg(test)]
mod with_rustdoc {
    use std::fs;
    use std::path::Path;
    use std::process::Command;

    use super::*;
    use crate::repository_root;

    /// Compiles a crate that may use the earlier ones, and returns its JSON.
    fn describe(folder: &Path, name: &str, source: &str, earlier: &[&str]) -> Value {
        let file = folder.join(format!("{name}.rs"));
        fs::write(&file, source).unwrap();
        for program in ["rustc".into(), repository_root().join("xtask/interface/rustdoc.sh")] {
            let mut compile = Command::new(program);
            compile.args(["--edition=2024", "--crate-type=lib", "--emit=metadata", "--crate-name", name]).arg(&file);
            compile.arg("-L").arg(folder).arg("--out-dir").arg(folder);
            for other in earlier {
                compile.args(["--extern", other]);
            }
            let output = compile.env("INTERFACE_CRATES", name).env("INTERFACE_FOLDER", folder).output().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        }
        serde_json::from_slice(&fs::read(folder.join(format!("{name}.json"))).unwrap()).unwrap()
    }

    fn examine(source: &str) -> StableInterface {
        let folder = tempfile::tempdir().unwrap();
        describe(folder.path(), "inner", "pub struct Raw; pub trait Rule {}", &[]);
        let base = "mod a { pub struct Shown; pub struct Secret; } pub use a::Shown; #[doc(hidden)] pub use a::Secret;";
        let base = describe(folder.path(), "base", base, &[]);
        let top = describe(folder.path(), "top", source, &["inner", "base"]);
        StableInterface::of([&base, &top].into_iter(), &["inner".to_owned()].into()).unwrap()
    }

    #[test]
    fn a_type_that_is_not_stable_is_found_wherever_users_see_it_and_nowhere_else() {
        let cases = [
            ("pub fn a(_: Option<&inner::Raw>) {}", Some("top::a names inner::Raw")),
            (
                "pub fn b() -> impl inner::Rule { struct S; impl inner::Rule for S {} S }",
                Some("top::b names inner::Rule"),
            ),
            (
                "pub struct C { pub x: inner::Raw, y: inner::Raw, #[doc(hidden)] pub z: inner::Raw }",
                Some("top::C::x names"),
            ),
            ("pub struct D(pub inner::Raw);", Some("top::D::0 names")),
            ("pub enum E { X { raw: inner::Raw }, #[doc(hidden)] Y(inner::Raw) }", Some("top::E::X::raw names")),
            ("pub trait F: inner::Rule {}", Some("top::F names inner::Rule")),
            ("pub trait G { fn x(&self) -> base::Secret; }", Some("top::G::x names base::a::Secret, which is hidden")),
            ("pub type H = inner::Raw;", Some("top::H names")),
            (
                "pub struct I; impl I { pub async fn x(_: inner::Raw) {} fn y(_: inner::Raw) {} }",
                Some("top::I::x names"),
            ),
            (
                "pub struct J; impl Iterator for J { type Item = inner::Raw; #[doc(hidden)] fn next(&mut self) -> Option<inner::Raw> { None } }",
                Some("top::J::Item names"),
            ),
            ("mod k { pub fn x(_: inner::Raw) {} } pub use k::*;", Some("top::k::x names")),
            ("mod l { pub struct X; } pub fn l(_: l::X) {}", Some("top::l names top::l::X, which is hidden")),
            ("pub use inner::Raw;", Some("a re-export in top names inner::Raw")),
            ("pub use inner as all;", Some("a re-export in top names inner,")),
            ("pub use base::Shown; pub use base as lower; pub fn m(_: base::Shown) {}", None),
            ("#[doc(hidden)] pub mod n { pub fn x(_: inner::Raw) {} }", None),
            ("#[doc(hidden)] pub use inner::Rule;", None),
            ("pub struct O; impl From<base::Secret> for O { fn from(_: base::Secret) -> O { O } }", None),
            ("pub struct P; #[doc(hidden)] impl inner::Rule for P {}", None),
        ];
        let leaks = examine(&cases.map(|(source, _)| source).join("\n")).leaks;
        let expected: Vec<_> = cases.iter().filter_map(|(_, leak)| *leak).collect();
        for beginning in &expected {
            assert!(leaks.iter().any(|leak| leak.starts_with(beginning)), "{beginning}: {leaks:#?}");
        }
        assert_eq!(leaks.len(), expected.len(), "{leaks:#?}");
    }

    #[test]
    fn an_item_counts_once_and_only_if_it_is_shown() {
        let source = "pub mod a { #[derive(Clone)] pub struct A; impl A { pub fn x() {} fn y() {} #[doc(hidden)] pub fn z() {} } }
            pub use a::A; pub use base::Shown; pub trait B { fn x(); } pub const C: u8 = 0; #[doc(hidden)] pub trait D { fn x(); }";
        let sizes =
            [InterfaceSize { items: 1, methods: 0, traits: 0 }, InterfaceSize { items: 3, methods: 2, traits: 1 }];
        assert_eq!(examine(source).sizes, sizes);
    }
}
