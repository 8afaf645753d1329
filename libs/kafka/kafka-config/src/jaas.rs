//! The format of `sasl.jaas.config`: one login module with its options, as Kafka's `JaasConfig` reads it. A JAAS file
//! has named sections of such modules.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use crate::ConfigError;

/// Kafka's login module for SASL PLAIN.
pub const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// Kafka's login module for SASL SCRAM.
pub const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// Java's login module for Kerberos.
pub const KERBEROS_MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";

/// Kafka's login module for SASL OAUTHBEARER.
pub const OAUTH_MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";

/// The prefix of user names in the options of the PLAIN module.
pub const USER_OPTION_PREFIX: &str = "user_";

/// A login module. It has no `Debug`, because the options contain passwords.
pub struct LoginModule {
    /// The name of its Java class.
    pub class: String,
    /// Its options, by name.
    pub options: BTreeMap<String, String>,
}

impl LoginModule {
    /// A module of this class with these options.
    pub fn new<'a>(class: &str, options: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        Self {
            class: class.to_owned(),
            options: options.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }

    /// The value of `sasl.jaas.config` for it, which [`parse`] reads back.
    pub fn text(&self) -> String {
        let options = self.options.iter().map(|(name, value)| format!(" {name}=\"{}\"", escape(value)));
        format!("{} required{};", self.class, options.collect::<String>())
    }
}

/// Escapes a text for use between quotation marks.
pub(crate) fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
}

enum JaasToken {
    Word(String),
    /// A value in quotation marks.
    Quoted(String),
    Sign(char),
}

/// The control flags that Java allows between the class and the options.
const CONTROL_FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// Parses `CLASS required OPTION="VALUE" ..;`.
///
/// # Errors
/// What is wrong, without any value.
pub fn parse(text: &str) -> Result<LoginModule, ConfigError> {
    let mut tokens = JaasLexer(text.chars().peekable());
    let Some(JaasToken::Word(class)) = tokens.read_token()? else {
        return Err(ConfigError::new("it does not begin with a class"));
    };
    let module = parse_module(class, &mut tokens)?;
    if tokens.read_token()?.is_some() {
        return Err(ConfigError::new("there is more than one login module"));
    }
    Ok(module)
}

/// The login modules of a JAAS file, by the name of their section.
pub type JaasSections = BTreeMap<String, Vec<LoginModule>>;

/// Parses `NAME { MODULE.. };` any number of times.
///
/// # Errors
/// As [`parse`].
pub fn parse_file(text: &str) -> Result<JaasSections, ConfigError> {
    let mut tokens = JaasLexer(text.chars().peekable());
    let mut sections = JaasSections::new();
    while let Some(first) = tokens.read_token()? {
        let second = tokens.read_token()?;
        let name = match first {
            JaasToken::Word(name) | JaasToken::Quoted(name) if matches!(second, Some(JaasToken::Sign('{'))) => name,
            _ => return Err(ConfigError::new("a section does not begin with its name and {")),
        };
        let modules = sections.entry(name).or_default();
        loop {
            match tokens.read_token()? {
                Some(JaasToken::Word(class)) => modules.push(parse_module(class, &mut tokens)?),
                Some(JaasToken::Sign('}')) if matches!(tokens.read_token()?, Some(JaasToken::Sign(';'))) => break,
                _ => return Err(ConfigError::new("a section does not end with };")),
            }
        }
    }
    Ok(sections)
}

/// Parses what follows a module's class, up to the semicolon.
fn parse_module(class: String, tokens: &mut JaasLexer<'_>) -> Result<LoginModule, ConfigError> {
    match tokens.read_token()? {
        Some(JaasToken::Word(flag)) if CONTROL_FLAGS.contains(&flag.to_ascii_lowercase().as_str()) => {}
        _ => {
            return Err(ConfigError::new(format!("the class must be followed by one of {}", CONTROL_FLAGS.join(", "))));
        }
    }

    let mut options = BTreeMap::new();
    loop {
        let name = match tokens.read_token()? {
            Some(JaasToken::Sign(';')) => break,
            Some(JaasToken::Word(name)) => name,
            Some(_) => return Err(ConfigError::new("an option does not begin with its name")),
            None => return Err(ConfigError::new("there is no ; at its end")),
        };
        let has_equals_sign = matches!(tokens.read_token()?, Some(JaasToken::Sign('=')));
        let value = match tokens.read_token()? {
            Some(JaasToken::Word(value) | JaasToken::Quoted(value)) if has_equals_sign => value,
            _ => {
                // The option's name is not shown, because it may be the second word of an unquoted password.
                return Err(ConfigError::new(
                    "an option has no value: write NAME=\"VALUE\", with quotation marks around spaces",
                ));
            }
        };
        options.insert(name, value);
    }
    Ok(LoginModule { class, options })
}

struct JaasLexer<'a>(Peekable<Chars<'a>>);

impl JaasLexer<'_> {
    fn read_token(&mut self) -> Result<Option<JaasToken>, ConfigError> {
        let part_of_word = |c: &char| c.is_alphanumeric() || "._-$".contains(*c);
        self.skip_blanks_and_comments();
        match self.0.next() {
            None => Ok(None),
            Some(quote @ ('"' | '\'')) => self.read_quoted(quote).map(|text| Some(JaasToken::Quoted(text))),
            Some(sign @ ('=' | ';' | '{' | '}')) => Ok(Some(JaasToken::Sign(sign))),
            Some(first) if part_of_word(&first) => {
                let mut word = String::from(first);
                while let Some(c) = self.0.next_if(part_of_word) {
                    word.push(c);
                }
                Ok(Some(JaasToken::Word(word)))
            }
            Some(_) => Err(ConfigError::new("a value with special characters must be in quotation marks")),
        }
    }

    fn skip_blanks_and_comments(&mut self) {
        loop {
            while self.0.next_if(|c| c.is_whitespace()).is_some() {}
            let mut ahead = self.0.clone();
            match (ahead.next(), ahead.next()) {
                (Some('/'), Some('/')) => _ = ahead.find(|c| *c == '\n'),
                (Some('/'), Some('*')) => {
                    // Skip to the end of the block comment.
                    while ahead.find(|c| *c == '*').is_some() && ahead.next_if_eq(&'/').is_none() {}
                }
                _ => return,
            }
            self.0 = ahead;
        }
    }

    fn read_quoted(&mut self, quote: char) -> Result<String, ConfigError> {
        let mut text = String::new();
        loop {
            let c = match self.0.next() {
                Some(c) if c == quote => return Ok(text),
                Some('\\') => match self.0.next() {
                    Some('n') => '\n',
                    Some('r') => '\r',
                    Some('t') => '\t',
                    Some(digit) if digit.is_ascii_digit() => {
                        return Err(ConfigError::new(
                            "an escaped character number (\\ and digits) is not supported: write the character itself",
                        ));
                    }
                    Some(other) => other,
                    None => return Err(unclosed(quote)),
                },
                None | Some('\n' | '\r') => return Err(unclosed(quote)),
                Some(c) => c,
            };
            text.push(c);
        }
    }
}

fn unclosed(quote: char) -> ConfigError {
    ConfigError::new(format!("a value in quotation marks has no {quote} at its end"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_sections_and_comments_and_each_module_is_written_back() {
        let text = "// the brokers\nKafkaServer { a.B required x=\"1 // 2\" /* y=\"**\" **/; c.D optional; };\n\
                    Client {\n  e.F required password=\"\\\"\\\\\\n\"; // last\n};";
        let sections = parse_file(text).unwrap();
        let written: Vec<_> = sections
            .iter()
            .flat_map(|(name, modules)| modules.iter().map(move |module| format!("{name}: {}", module.text())))
            .collect();
        assert_eq!(
            written,
            [
                r#"Client: e.F required password="\"\\\n";"#,
                r#"KafkaServer: a.B required x="1 // 2";"#,
                "KafkaServer: c.D required;"
            ]
        );
        for wrong in ["KafkaServer", "KafkaServer { a.B required; }", "KafkaServer { a.B required };", "{ };"] {
            assert!(parse_file(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_login_module_is_read_as_kafka_reads_it() {
        let text = "org.apache.kafka.common.security.scram.ScramLoginModule REQUIRED\n\tusername=\"admin\" \
                    password='it\\'s \"; = here\\\\' tokenauth=false;  ";
        let module = parse(text).unwrap();
        assert_eq!(module.class, "org.apache.kafka.common.security.scram.ScramLoginModule");
        let options: Vec<_> = module.options.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(options, [("password", "it's \"; = here\\"), ("tokenauth", "false"), ("username", "admin")]);
        assert!(parse("a.B required;").unwrap().options.is_empty());
    }

    #[test]
    fn what_is_no_login_module_is_refused_without_its_values() {
        for (text, part) in [
            ("", "not begin with a class"),
            ("\"a.B\" required;", "not begin with a class"),
            ("a.B;", "one of required"),
            ("a.B username=\"hunter2\";", "one of required"),
            ("a.B required password=\"hunter2\"", "no ; at its end"),
            ("a.B required password=\"hunter2;", "no \" at its end"),
            ("a.B required password=\"hunter2\n\";", "no \" at its end"),
            ("a.B required password=\"hunter2\\", "no \" at its end"),
            ("a.B required password \"hunter2\";", "an option has no value"),
            ("a.B required password=;", "an option has no value"),
            ("a.B required password=hunter2!;", "quotation marks"),
            ("a.B required \"hunter2\"=x;", "does not begin with its name"),
            ("a.B required password=\"\\101hunter2\";", "character number"),
            ("a.B required; c.D required;", "more than one"),
        ] {
            let reason = parse(text).map(|_| ()).unwrap_err();
            assert!(reason.to_string().contains(part), "{text}: {reason}");
            assert!(!reason.to_string().contains("hunter2"), "{reason}");
        }
    }
}
