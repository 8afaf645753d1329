//! Tests that keep compressed code out of the repository, where clippy has no lint for it.

use std::fs;
use std::path::{Path, PathBuf};

use syn::spanned::Spanned as _;
use syn::visit::{self, Visit};
use syn::{Expr, ExprAssign, ExprLet, ExprMethodCall, Local, Pat, PatIdent};

use crate::repository_root;

const CHECKED_FOLDERS: [&str; 11] = [
    "broker-registry",
    "fencing",
    "fuzz/src",
    "libs",
    "metadata-core",
    "migration",
    "store-kraft",
    "store-zk",
    "testbench",
    "xtask",
    "zk2kraft",
];

const SHARED_LET: &str = "give each value a `let`, an assignment or a condition of its own";
const FILTER_AS_CONDITION: &str = "write an `if`";
const NAMELESS_VARIABLE: &str = "name the variable for what it is";

/// Collects the line of each compressed expression, with what to write instead.
#[derive(Default)]
struct HabitFinder {
    found: Vec<(usize, &'static str)>,
}

impl Visit<'_> for HabitFinder {
    fn visit_local(&mut self, local: &Local) {
        if let Some(init) = &local.init
            && takes_tuple_apart(&local.pat, &init.expr)
        {
            self.found.push((local.span().start().line, SHARED_LET));
        }
        visit::visit_local(self, local);
    }

    fn visit_expr_let(&mut self, condition: &ExprLet) {
        if takes_tuple_apart(&condition.pat, &condition.expr) {
            self.found.push((condition.span().start().line, SHARED_LET));
        }
        visit::visit_expr_let(self, condition);
    }

    fn visit_expr_assign(&mut self, assignment: &ExprAssign) {
        if matches!(*assignment.left, Expr::Tuple(_)) && matches!(*assignment.right, Expr::Tuple(_)) {
            self.found.push((assignment.span().start().line, SHARED_LET));
        }
        visit::visit_expr_assign(self, assignment);
    }

    fn visit_expr_method_call(&mut self, call: &ExprMethodCall) {
        if call.method == "filter" && (is_some(&call.receiver) || call.args.iter().any(ignores_its_argument)) {
            self.found.push((call.method.span().start().line, FILTER_AS_CONDITION));
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_pat_ident(&mut self, variable: &PatIdent) {
        if variable.ident == "it" {
            self.found.push((variable.span().start().line, NAMELESS_VARIABLE));
        }
        visit::visit_pat_ident(self, variable);
    }
}

/// Whether a tuple is built only to be taken apart again.
fn takes_tuple_apart(pattern: &Pat, value: &Expr) -> bool {
    match pattern {
        Pat::Type(typed) => takes_tuple_apart(&typed.pat, value),
        Pat::Tuple(_) => matches!(value, Expr::Tuple(_)),
        _ => false,
    }
}

fn is_some(expression: &Expr) -> bool {
    let Expr::Call(call) = expression else { return false };
    matches!(&*call.func, Expr::Path(function) if function.path.is_ident("Some"))
}

fn ignores_its_argument(expression: &Expr) -> bool {
    let Expr::Closure(closure) = expression else { return false };
    matches!(closure.inputs.first(), Some(Pat::Wild(_)))
}

fn find_habits(source: &str) -> Vec<(usize, &'static str)> {
    let mut finder = HabitFinder::default();
    finder.visit_file(&syn::parse_file(source).unwrap());
    finder.found
}

/// The Rust files at or below `path`, without generated code.
fn list_checked_files(path: &Path) -> Vec<PathBuf> {
    if path.file_stem().is_some_and(|name| name == "generated") {
        return Vec::new();
    }
    let mut files = Vec::new();
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            files.extend(list_checked_files(&entry.unwrap().path()));
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        files.push(path.to_owned());
    }
    files
}

#[test]
fn each_habit_is_found_and_its_plain_relative_is_not() {
    for (statement, advice) in [
        ("let (a, b) = (1, 2);", Some(SHARED_LET)),
        ("let (a, b): (u8, u8) = (1, 2);", Some(SHARED_LET)),
        ("(a, b) = (1, 2);", Some(SHARED_LET)),
        ("if let (true, Some(a)) = (b, c) {}", Some(SHARED_LET)),
        ("let (sender, receiver) = channel();", None),
        ("let pair = (1, 2);", None),
        ("Some(name).filter(|name| name.is_empty());", Some(FILTER_AS_CONDITION)),
        ("name.filter(|_| is_known);", Some(FILTER_AS_CONDITION)),
        ("names.filter(|name| name.is_empty());", None),
        ("names.map(|it| it.len());", Some(NAMELESS_VARIABLE)),
        ("for (id, it) in brokers {}", Some(NAMELESS_VARIABLE)),
    ] {
        let found = find_habits(&format!("fn f() {{ {statement} }}"));
        assert_eq!(found.first().map(|(_, advice)| *advice), advice, "{statement}");
    }
}

#[test]
fn no_file_has_compressed_code() {
    let mut places = Vec::new();
    for folder in CHECKED_FOLDERS {
        for file in list_checked_files(&repository_root().join(folder)) {
            for (line, advice) in find_habits(&fs::read_to_string(&file).unwrap()) {
                places.push(format!("{}:{line}: {advice}", file.display()));
            }
        }
    }
    assert!(places.is_empty(), "{}", places.join("\n"));
}
