//! Kafka's `sasl.kerberos.principal.to.local.rules`: how the name of a user follows from its Kerberos principal
//! (`KerberosShortNamer`).

use regex_lite::Regex;

use super::KerberosError;
use crate::java_regex::replace_matches;

/// The rules in order. The first one that applies is used.
#[derive(Debug)]
pub(super) struct NameRules(Vec<NameRule>);

#[derive(Debug)]
enum NameRule {
    /// `DEFAULT`: for a principal in the default realm, which this variant holds, the name is the first component.
    Default(String),
    /// `RULE:[COMPONENTS:FORMAT](FILTER)s/PATTERN/REPLACEMENT/g/L`; everything after the closing bracket is optional.
    Rewrite {
        components: usize,
        format: String,
        filter: Option<Regex>,
        edit: Option<NameSubstitution>,
        case: Option<char>,
    },
}

#[derive(Debug)]
struct NameSubstitution {
    pattern: Regex,
    replacement: String,
    /// Whether every match is replaced (the flag `g`), or only the first.
    all: bool,
}

impl NameRules {
    /// Reads the value of the setting. Look-around and back-references, which Java has, are refused.
    pub(super) fn parse(text: &str, default_realm: &str) -> Result<Self, KerberosError> {
        let rules = text.split(',').map(str::trim).map(|text| match text {
            "DEFAULT" => Ok(NameRule::Default(default_realm.to_owned())),
            _ => parse_rewrite_rule(text).map_err(|why| {
                KerberosError::new(format!("{text:?} in sasl.kerberos.principal.to.local.rules can't be used: {why}"))
            }),
        });
        rules.collect::<Result<_, _>>().map(Self)
    }

    /// The user's name; `None` if Kafka would refuse the client.
    pub(super) fn name_of(&self, components: &[String], realm: &str) -> Option<String> {
        let parts: Vec<&str> = [realm].into_iter().chain(components.iter().map(String::as_str)).collect();
        let is_simple = |name: &str| !name.contains(['/', '@']);
        // With a separator in a component, one principal could pass for another in a rule.
        if !matches!(components.len(), 1 | 2) || !parts.iter().all(|part| is_simple(part)) {
            return None;
        }

        for rule in &self.0 {
            match rule {
                NameRule::Default(default) if default == realm => return components.first().cloned(),
                NameRule::Rewrite { components: count, format, filter, edit, case } if *count == components.len() => {
                    let mut name = fill_in_format(format, &parts)?;
                    if filter.as_ref().is_some_and(|filter| !filter.is_match(&name)) {
                        continue;
                    }
                    if let Some(NameSubstitution { pattern, replacement, all }) = edit {
                        name = replace_matches(&name, pattern, replacement, *all)?;
                    }
                    if !is_simple(&name) {
                        return None;
                    }
                    return match case {
                        Some('L') => Some(name.to_lowercase()),
                        Some(_) => Some(name.to_uppercase()),
                        None => Some(name),
                    };
                }
                _ => {}
            }
        }
        None
    }
}

/// Fills in a rule's format, in which `$0` stands for the realm, and `$1` and `$2` for the components.
fn fill_in_format(format: &str, parts: &[&str]) -> Option<String> {
    let mut pieces = format.split('$');
    let mut name = pieces.next()?.to_owned();
    for piece in pieces {
        let digit_count = piece.bytes().take_while(u8::is_ascii_digit).count();
        let (number, literal) = piece.split_at(digit_count);
        let index: usize = number.parse().ok()?;
        name.push_str(parts.get(index)?);
        name.push_str(literal);
    }
    Some(name)
}

fn parse_rewrite_rule(text: &str) -> Result<NameRule, KerberosError> {
    const FORM: &str = "it is neither DEFAULT nor RULE:[NUMBER:FORMAT](FILTER)s/PATTERN/REPLACEMENT/";
    let compiled = |pattern: &str| Regex::new(pattern).map_err(KerberosError::new);
    let (head, mut rest) =
        text.strip_prefix("RULE:[").and_then(|rest| rest.split_once(']')).ok_or_else(|| KerberosError::new(FORM))?;
    let (components, format) = head.split_once(':').ok_or_else(|| KerberosError::new(FORM))?;

    let mut filter = None;
    if let Some((pattern, after)) = rest.strip_prefix('(').and_then(|rest| rest.split_once(')')) {
        filter = Some(compiled(&format!("^(?:{pattern})$"))?);
        rest = after;
    }

    let mut edit = None;
    if let Some((pattern, after)) = rest.strip_prefix("s/").and_then(|rest| rest.split_once('/')) {
        let (replacement, after) = after.split_once('/').ok_or_else(|| KerberosError::new(FORM))?;
        edit = Some(NameSubstitution {
            pattern: compiled(pattern)?,
            replacement: replacement.to_owned(),
            all: after.starts_with('g'),
        });
        rest = after.strip_prefix('g').unwrap_or(after);
    }

    let case = match rest.strip_prefix('/').unwrap_or(rest) {
        case @ ("" | "L" | "U") => case.chars().next(),
        _ => return Err(KerberosError::new(FORM)),
    };
    Ok(NameRule::Rewrite {
        components: components.parse().map_err(|_| KerberosError::new(FORM))?,
        format: format.to_owned(),
        filter,
        edit,
        case,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_from_principals_as_in_kafka() {
        let rows: Vec<&str> = include_str!("../../testdata/kerberos-names.tsv").lines().collect();
        assert!(rows.len() > 100);
        for row in rows {
            let [rules, principal, expected] = row.split('\t').collect::<Vec<_>>()[..] else { panic!("{row}") };
            let (name, realm) = principal.rsplit_once('@').unwrap();
            let components: Vec<String> = name.split('/').map(str::to_owned).collect();
            let name = match NameRules::parse(rules, "A.COM") {
                Ok(rules) => rules.name_of(&components, realm).unwrap_or("(refused)".to_owned()),
                Err(_) => "(no rule)".to_owned(),
            };
            assert_eq!(name, expected, "{row}");
        }
    }
}
