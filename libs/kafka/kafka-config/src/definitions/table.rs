//! Reads `data/config-defs.tsv`.

use metadata_core::image::ConfigResourceType;

use super::ConfigDef;
use super::validator::ConfigValidator;
use super::value::ConfigType;
use crate::ConfigError;

const TABLE: &str = include_str!("../../data/config-defs.tsv");

/// How Kafka writes a default that is an empty text.
const EMPTY: &str = "\"\"";

#[derive(Debug, Clone, PartialEq)]
pub(super) struct DefinitionRow {
    pub(super) resource_type: ConfigResourceType,
    pub(super) def: ConfigDef,
}

/// Every line except the heading, or the reason why a line can't be parsed.
pub(super) fn rows() -> impl Iterator<Item = Result<DefinitionRow, ConfigError>> {
    TABLE
        .lines()
        .skip(1)
        .map(|line| parse_row(line).ok_or_else(|| ConfigError::new(format!("a line that is not understood: {line}"))))
}

fn parse_row(line: &'static str) -> Option<DefinitionRow> {
    let columns: Vec<&'static str> = line.split('\t').collect();
    let &[resource, name, config_type, default, valid, synonyms, mark] = columns.as_slice() else { return None };
    if name.is_empty() {
        return None;
    }

    let resource_type = match resource {
        "topic" => ConfigResourceType::Topic,
        "broker" => ConfigResourceType::Broker,
        _ => return None,
    };
    let is_internal = match mark {
        "internal" => true,
        "" | "dynamic" => false,
        _ => return None,
    };
    let default = match default {
        "null" => None,
        EMPTY => Some(""),
        "" => return None,
        text => Some(text),
    };

    let config_type = ConfigType::of_name(config_type)?;
    let valid = ConfigValidator::of_text(config_type, valid)?;
    let synonyms = synonyms.split(',').filter(|name| !name.is_empty()).collect();
    let def = ConfigDef { name, config_type, default, valid, synonyms, is_internal };
    Some(DefinitionRow { resource_type, def })
}
