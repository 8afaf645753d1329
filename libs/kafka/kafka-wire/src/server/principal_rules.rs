//! Kafka's `ssl.principal.mapping.rules`: how the name of a user follows from the subject of its certificate
//! (`SslPrincipalMapper`).

use std::fmt;

use kafka_config::ConfigError;
use regex_lite::Regex;

use crate::java_regex::replace_matches;

/// One rule.
#[derive(Debug, Clone)]
enum PrincipalRule {
    /// `DEFAULT`: the subject as it is.
    Default,
    /// `RULE:PATTERN/REPLACEMENT/`, with `L` or `U` at the end for lower or upper case. It applies if `whole` matches, and
    /// then replaces each match of `part`.
    Replace { whole: Regex, part: Regex, replacement: String, case: Option<char> },
}

/// The rules, of which the first that matches applies.
#[derive(Debug, Clone)]
pub(super) struct PrincipalRules(Vec<PrincipalRule>);

impl Default for PrincipalRules {
    fn default() -> Self {
        Self(vec![PrincipalRule::Default])
    }
}

impl PrincipalRules {
    /// Reads the value of the setting.
    ///
    /// # Errors
    /// The rule that can't be used, and why. Java's regular expressions can do more than ours: look-around and
    /// back-references are refused.
    pub(super) fn parse(text: &str) -> Result<Self, ConfigError> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            // Kafka skips empty rules.
            if let Some(next) = rest.strip_prefix(',') {
                rest = next.trim_start();
                continue;
            }

            let (rule, after) = parse_rule(rest)?;
            rules.push(rule);
            let after = after.trim_start();
            rest = match after.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if after.is_empty() => after,
                None => return Err(ConfigError::new(format!("a comma is missing before {after:?}"))),
            };
        }
        if rules.is_empty() { Ok(Self::default()) } else { Ok(Self(rules)) }
    }

    /// The user's name; `None` if Kafka would refuse the client, because no rule matches.
    pub(super) fn name_of(&self, subject: &str) -> Option<String> {
        let applies = |rule: &&PrincipalRule| match rule {
            PrincipalRule::Default => true,
            PrincipalRule::Replace { whole, .. } => whole.is_match(subject),
        };
        match self.0.iter().find(applies)? {
            PrincipalRule::Default => Some(subject.to_owned()),
            PrincipalRule::Replace { part, replacement, case, .. } => {
                let name = replace_matches(subject, part, replacement, true)?;
                match case {
                    Some('L') => Some(name.to_lowercase()),
                    Some(_) => Some(name.to_uppercase()),
                    None => Some(name),
                }
            }
        }
    }
}

/// The first rule of a text, and what follows it.
fn parse_rule(text: &str) -> Result<(PrincipalRule, &str), ConfigError> {
    if let Some(after) = text.strip_prefix("DEFAULT") {
        return Ok((PrincipalRule::Default, after));
    }

    let unusable = |why: &dyn fmt::Display| ConfigError::new(format!("the rule {text:?} can't be used: {why}"));
    let rest = text.strip_prefix("RULE:").ok_or_else(|| unusable(&"it begins with neither RULE: nor DEFAULT"))?;
    let incomplete = || unusable(&"it has no PATTERN/REPLACEMENT/");
    let (pattern, rest) = split_at_unescaped_slash(rest).ok_or_else(incomplete)?;
    let (replacement, after) = split_at_unescaped_slash(rest).ok_or_else(incomplete)?;
    let case = after.chars().next().filter(|case| ['L', 'U'].contains(case));
    let after = after.strip_prefix(['L', 'U']).unwrap_or(after);

    let compiled = |pattern: &str| Regex::new(pattern).map_err(|error| unusable(&error));
    let whole = compiled(&format!("^(?:{pattern})$"))?;
    let part = compiled(pattern)?;
    Ok((PrincipalRule::Replace { whole, part, replacement: replacement.to_owned(), case }, after))
}

/// The text up to a slash that is not escaped, and what follows it.
fn split_at_unescaped_slash(text: &str) -> Option<(&str, &str)> {
    let mut escaped = false;
    for (at, char) in text.char_indices() {
        if char == '/' && !escaped {
            return Some((&text[..at], &text[at + 1..]));
        }
        escaped = char == '\\' && !escaped;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first four are the examples in Kafka's documentation of this setting.
    #[test]
    fn names_follow_from_subjects_as_in_kafka() {
        const RULES: &str = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,\
            RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,DEFAULT";
        for (rules, subject, expected) in [
            (RULES, "CN=serviceuser,OU=ServiceUsers,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", Some("serviceuser")),
            (RULES, "CN=adminUser,OU=Admin,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", Some("adminuser@admin")),
            (RULES, "OU=x,CN=Kafka.One", Some("kafka.one")),
            (RULES, "O=x", Some("O=x")),
            ("", "CN=a", Some("CN=a")),
            ("RULE:^CN=(.*)$/$1x/U", "CN=a", Some("AX")),
            ("RULE:^CN=(b.*)$/$1/", "CN=a", None),
            ("RULE:a\\/b/c/ , DEFAULT", "a/b", Some("c")),
            // As printed by the class itself, in 3.9.2.
            ("RULE:CN=(.*?),OU=(.*?)/$1/", "CN=kafka,OU=eng,O=x", Some("kafkaeng,O=x")),
            ("RULE:.*/admin/", "CN=kafka,OU=eng,O=x", Some("adminadmin")),
            ("RULE:CN=(.*?),OU=(.*?),O=x/$2\\/$1/", "CN=kafka,OU=eng,O=x", Some("eng/kafka")),
            ("RULE:^CN=(.*?),.*$/\\$1/", "CN=kafka,OU=eng,O=x", Some("$1")),
            ("RULE:^CN=(.*?),.*$/$1@$4/", "CN=kafka,OU=eng,O=x", Some("kafka@$4")),
            ("RULE:^CN=kafka.*$/$1/", "CN=kafka,OU=eng,O=x", None),
            (",DEFAULT", "CN=a", Some("CN=a")),
        ] {
            let name = PrincipalRules::parse(rules).unwrap().name_of(subject);
            assert_eq!(name.as_deref(), expected, "{rules}: {subject}");
        }
        for (broken, part) in
            [("RULE:a", "no PATTERN"), ("x", "neither"), ("RULE:(/a/", "can't be used"), ("DEFAULT x", "comma")]
        {
            assert!(PrincipalRules::parse(broken).unwrap_err().to_string().contains(part), "{broken}");
        }
    }
}
