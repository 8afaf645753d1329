//! Parses values as Kafka does (`ConfigDef.parseType`).

/// The type of a config's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ConfigType {
    /// `true` or `false`, in any case.
    Boolean,
    /// Any text.
    String,
    /// A 32-bit integer.
    Int,
    /// A 16-bit integer.
    Short,
    /// A 64-bit integer.
    Long,
    /// A floating point number.
    Double,
    /// Comma-separated texts.
    List,
    /// The name of a class. Only a broker can tell whether the class exists.
    Class,
    /// A text that must not be shown.
    Password,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum ParsedValue<'a> {
    Boolean(bool),
    Integer(i64),
    Double(f64),
    Text(&'a str),
    List(Vec<&'a str>),
}

impl ConfigType {
    /// The type with this name, as Kafka writes it.
    pub(super) fn of_name(name: &str) -> Option<Self> {
        let config_type = match name {
            "BOOLEAN" => Self::Boolean,
            "STRING" => Self::String,
            "INT" => Self::Int,
            "SHORT" => Self::Short,
            "LONG" => Self::Long,
            "DOUBLE" => Self::Double,
            "LIST" => Self::List,
            "CLASS" => Self::Class,
            "PASSWORD" => Self::Password,
            _ => return None,
        };
        Some(config_type)
    }

    /// Kafka's number for the type, in responses to DescribeConfigs. The numbers follow the order above, starting from
    /// 1.
    pub fn code(self) -> i8 {
        self as i8 + 1
    }

    /// Parses a value; `None` if it is not of this type. White space around it is ignored.
    pub(super) fn parse(self, value: &str) -> Option<ParsedValue<'_>> {
        let value = trim(value);
        match self {
            Self::Boolean if value.eq_ignore_ascii_case("true") => Some(ParsedValue::Boolean(true)),
            Self::Boolean if value.eq_ignore_ascii_case("false") => Some(ParsedValue::Boolean(false)),
            Self::Boolean => None,
            Self::String | Self::Password => Some(ParsedValue::Text(value)),
            Self::Class if value.is_empty() => None,
            Self::Class => Some(ParsedValue::Text(value)),
            Self::Int => value.parse::<i32>().ok().map(|number| ParsedValue::Integer(number.into())),
            Self::Short => value.parse::<i16>().ok().map(|number| ParsedValue::Integer(number.into())),
            Self::Long => value.parse().ok().map(ParsedValue::Integer),
            Self::Double => parse_java_double(value).map(ParsedValue::Double),
            Self::List if value.is_empty() => Some(ParsedValue::List(Vec::new())),
            // White space around commas is not part of a value; an empty text between two commas is a value.
            Self::List => Some(ParsedValue::List(value.split(',').map(|part| part.trim_matches(is_space)).collect())),
        }
    }

    /// Describes the values of this type.
    pub(super) fn expected(self) -> &'static str {
        match self {
            Self::Boolean => "true or false",
            Self::String | Self::Password => "a text",
            Self::Int => "a 32-bit integer",
            Self::Short => "a 16-bit integer",
            Self::Long => "a 64-bit integer",
            Self::Double => "a number",
            Self::List => "comma-separated values",
            Self::Class => "the name of a class",
        }
    }
}

/// Removes what Java's `String.trim` removes: every character up to and including the space.
pub(super) fn trim(value: &str) -> &str {
    value.trim_matches(|character| character <= ' ')
}

/// What `\s` matches in Java's patterns.
fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\n' | '\x0b' | '\x0c' | '\r')
}

/// Parses a number as Java's `Double.parseDouble` does, except for hexadecimal ones: a suffix of `f` or `d` is allowed,
/// and so are `NaN` and `Infinity`.
fn parse_java_double(value: &str) -> Option<f64> {
    let unsigned = value.strip_prefix(['+', '-']).unwrap_or(value);
    if matches!(unsigned, "NaN" | "Infinity") {
        return value.parse().ok();
    }
    let digits = value.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(value);
    // Rust accepts more words, in upper and lower case.
    let is_number = digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'));
    if is_number { digits.parse().ok() } else { None }
}

/// Whether a value has a part that a broker resolves through a config provider: `${provider:key}`,
/// `${provider:path:key}` (`ConfigTransformer`).
pub(super) fn has_variable(value: &str) -> bool {
    value.match_indices("${").any(|(start, opening)| {
        let inside = value.get(start + opening.len()..).and_then(|rest| rest.split_once('}'));
        inside.is_some_and(|(inside, _)| inside.contains(':'))
    })
}
