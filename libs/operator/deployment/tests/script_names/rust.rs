//! Finds the names that Rust code reads from a script's output, by itself or through helpers in the same file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::LazyLock;

use regex_lite::Regex;
use syn::punctuated::Punctuated;
use syn::spanned::Spanned as _;
use syn::visit::{self, Visit};
use syn::{Attribute, Expr, ExprLit, FnArg, ImplItem, Item, Lit, Macro, Pat, Signature, Token};

use super::{COMPUTED, NameUse};

static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\{\w*\}").unwrap());

/// A format string, with `*` for each value.
pub(super) fn mask_placeholders(format: &str) -> String {
    PLACEHOLDER.replace_all(format, COMPUTED).into_owned()
}

/// The methods of `ScriptOutput` that take the name of a result. `source` is the file that defines it.
pub(super) fn list_reading_methods(source: &str) -> BTreeSet<String> {
    let mut methods = BTreeSet::new();
    for item in syn::parse_file(source).unwrap().items {
        let Item::Impl(block) = item else { continue };
        if block.self_ty.span().source_text().as_deref() != Some("ScriptOutput") {
            continue;
        }
        for item in block.items {
            if let ImplItem::Fn(method) = item
                && list_parameters(&method.sig).first().is_some_and(|first| first == "name")
            {
                methods.insert(method.sig.ident.to_string());
            }
        }
    }
    methods
}

/// What a file has outside its tests.
pub(super) struct RustSource {
    pub(super) reads: Vec<NameUse>,
    /// Its strings, each with its line.
    pub(super) literals: Vec<(usize, String)>,
    /// The modules that have files of their own.
    pub(super) modules: Vec<String>,
}

impl RustSource {
    pub(super) fn parse(file: &Path, text: &str, reading_methods: &BTreeSet<String>) -> Self {
        let mut finder = ReadFinder { reading_methods: reading_methods.clone(), ..ReadFinder::default() };
        finder.visit_file(&syn::parse_file(text).unwrap());

        let mut reads = Vec::new();
        for read in &finder.reads {
            let mut names = finder.list_names_by_callers(read);
            if names.is_empty() {
                names.push((read.line, read.format.clone()));
            }
            for (line, format) in names {
                reads.push(NameUse { name: mask_placeholders(&format), file: file.to_owned(), line });
            }
        }
        Self { reads, literals: finder.literals, modules: finder.modules }
    }
}

/// A function, or a closure in a variable.
#[derive(Clone)]
struct NamedFunction {
    name: String,
    parameters: Vec<String>,
}

/// A call of one of the reading methods.
struct FoundRead {
    /// Its argument as a format string, in which a variable is `{variable}`.
    format: String,
    line: usize,
    /// The innermost function around it.
    function: Option<NamedFunction>,
}

struct FoundCall {
    function: String,
    /// Each as a format string.
    arguments: Vec<String>,
    line: usize,
}

#[derive(Default)]
struct ReadFinder {
    reading_methods: BTreeSet<String>,
    function: Option<NamedFunction>,
    /// The value of each local variable as a format string.
    variables: BTreeMap<String, String>,
    reads: Vec<FoundRead>,
    calls: Vec<FoundCall>,
    literals: Vec<(usize, String)>,
    modules: Vec<String>,
}

impl ReadFinder {
    /// If the name of `read` depends on a parameter, returns what each caller makes of it, with the caller's line.
    fn list_names_by_callers(&self, read: &FoundRead) -> Vec<(usize, String)> {
        let Some(function) = &read.function else { return Vec::new() };
        let mut names = Vec::new();
        for call in self.calls.iter().filter(|call| call.function == function.name) {
            let mut format = read.format.clone();
            for (parameter, argument) in function.parameters.iter().zip(&call.arguments) {
                format = format.replace(&format!("{{{parameter}}}"), argument);
            }
            if format != read.format {
                names.push((call.line, format));
            }
        }
        names
    }

    /// The value of an expression as a format string.
    fn evaluate(&self, expression: &Expr) -> String {
        match expression {
            Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => text.value(),
            Expr::Reference(reference) => self.evaluate(&reference.expr),
            Expr::Macro(call) if call.mac.path.is_ident("format") => {
                self.evaluate(&parse_arguments(&call.mac).unwrap()[0])
            }
            Expr::Path(path) if let Some(variable) = path.path.get_ident() => {
                self.variables.get(&variable.to_string()).cloned().unwrap_or_else(|| format!("{{{variable}}}"))
            }
            _ => "{}".to_owned(),
        }
    }
}

impl Visit<'_> for ReadFinder {
    /// Doc comments are attributes, and their text is not code.
    fn visit_attribute(&mut self, _: &Attribute) {}

    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if is_for_tests(&module.attrs) {
            return;
        }
        if module.content.is_none() {
            self.modules.push(module.ident.to_string());
        }
        visit::visit_item_mod(self, module);
    }

    fn visit_signature(&mut self, signature: &Signature) {
        self.function =
            Some(NamedFunction { name: signature.ident.to_string(), parameters: list_parameters(signature) });
        self.variables.clear();
    }

    fn visit_local(&mut self, local: &syn::Local) {
        let Some(value) = &local.init else { return };
        let name = name_variable(&local.pat);
        let outer = self.function.clone();
        if let Expr::Closure(closure) = &*value.expr {
            let parameters = closure.inputs.iter().map(name_variable).collect();
            self.function = Some(NamedFunction { name: name.clone(), parameters });
        }
        visit::visit_local(self, local);
        self.function = outer;
        self.variables.insert(name, self.evaluate(&value.expr));
    }

    fn visit_expr_call(&mut self, call: &syn::ExprCall) {
        if let Expr::Path(function) = &*call.func
            && let Some(last) = function.path.segments.last()
            && (function.path.segments.len() == 1 || function.path.segments[0].ident == "Self")
        {
            let arguments = call.args.iter().map(|argument| self.evaluate(argument)).collect();
            self.calls.push(FoundCall { function: last.ident.to_string(), arguments, line: last.span().start().line });
        }
        visit::visit_expr_call(self, call);
    }

    fn visit_expr_method_call(&mut self, call: &syn::ExprMethodCall) {
        let method = call.method.to_string();
        let line = call.method.span().start().line;
        let arguments = Vec::from_iter(call.args.iter().map(|argument| self.evaluate(argument)));
        // The reading methods may be built on each other.
        let is_in_reader = self.function.as_ref().is_some_and(|function| {
            self.reading_methods.contains(&function.name)
                && function.parameters.first().is_some_and(|first| first == "name")
        });
        match arguments.first() {
            Some(format) if self.reading_methods.contains(&method) && !is_in_reader => {
                self.reads.push(FoundRead { format: format.clone(), line, function: self.function.clone() });
            }
            _ => self.calls.push(FoundCall { function: method, arguments, line }),
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_macro(&mut self, call: &Macro) {
        let Some(arguments) = parse_arguments(call) else {
            let tokens = call.tokens.to_string();
            let hides_read = self.reading_methods.iter().any(|method| tokens.contains(&format!(". {method} (\"")));
            return assert!(!hides_read, "read this result outside the macro: {tokens}");
        };
        for argument in &arguments {
            self.visit_expr(argument);
        }
    }

    fn visit_lit_str(&mut self, literal: &syn::LitStr) {
        self.literals.push((literal.span().start().line, literal.value()));
    }
}

/// `None` if they are not a list of expressions.
fn parse_arguments(call: &Macro) -> Option<Punctuated<Expr, Token![,]>> {
    call.parse_body_with(Punctuated::parse_terminated).ok()
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    let mut texts = attributes.iter().filter_map(|attribute| attribute.span().source_text());
    texts.any(|text| text == "#[cfg(test)]" || text.starts_with("#[cfg(all(test,"))
}

/// The parameters apart from `self`.
fn list_parameters(signature: &Signature) -> Vec<String> {
    let name = |input: &FnArg| match input {
        FnArg::Typed(parameter) => Some(name_variable(&parameter.pat)),
        FnArg::Receiver(_) => None,
    };
    signature.inputs.iter().filter_map(name).collect()
}

/// The variable that a pattern binds, or `_` if it is more than that.
fn name_variable(pattern: &Pat) -> String {
    match pattern {
        Pat::Ident(variable) => variable.ident.to_string(),
        Pat::Type(typed) => name_variable(&typed.pat),
        _ => "_".to_owned(),
    }
}
