//! Generates the Rust code of a table. rustfmt formats it later, except for comments and macro calls.

use std::collections::BTreeSet;

use super::table::{BaseType, EntryKind, FieldKind, RecordTable, TableEntry, TableField};

/// The maximum width of a comment line.
const WIDTH: usize = 120;

/// The content of the generated file, not yet formatted. `source` is the table's path, for the header.
pub(super) fn write(table: &RecordTable, source: &str) -> String {
    let mut out = format!(
        "//! Generated from `{source}` by `cargo xtask codegen`.\n//! Change the table, not this file.\n\n\
         use std::fmt;\n\n{}\n",
        render_imports(table)
    );
    out += &render_record_enum(table, RecordEnum::Metadata);
    out += &render_record_enum(table, RecordEnum::Control);
    // Only our own log needs control records. A struct follows the record that it is a part of.
    let mut is_hidden = false;
    for entry in &table.entries {
        if entry.kind != EntryKind::Struct {
            is_hidden = matches!(entry.kind, EntryKind::Control { .. });
        }
        out += &render_entry(entry, is_hidden);
    }
    out
}

fn render_imports(table: &RecordTable) -> String {
    let fields = || table.entries.iter().flat_map(|entry| &entry.fields);
    let ids: BTreeSet<&str> = fields()
        .filter_map(|field| match &field.kind.base {
            BaseType::Uuid(name) | BaseType::Int { rust: name, newtype: true, .. } => Some(name.as_str()),
            _ => None,
        })
        .collect();
    let ids: Vec<&str> = ids.into_iter().collect();
    format!(
        "use super::field_value::{{FieldValue, NamedFields, RedactedValue}};\n\
         use super::message::{{message, message_enum}};\n\
         use super::wire::{{FieldLister, WireField, get_field, not_in_version, put_field}};\n\
         use crate::codec::{{DecodeError, EncodeError, SliceReader}};\n\
         use crate::codec::{{TagWriter, UnknownTags, read_tags, read_unknown_tags}};\n\
         use crate::id::{{{}}};\n",
        ids.join(", ")
    )
}

#[derive(Clone, Copy, PartialEq)]
enum RecordEnum {
    Metadata,
    Control,
}

fn render_record_enum(table: &RecordTable, which: RecordEnum) -> String {
    let mut out = String::from("message_enum! {\n");
    match which {
        RecordEnum::Metadata => {
            out += &render_doc(4, "A metadata record: what the value of a record of the log says.");
            out += "    MetadataRecord,\n";
            out += &render_doc(4, "Kafka's number of the record, as in its frame.");
            out += "    api_key: i16;\n\n";
        }
        RecordEnum::Control => {
            out += &render_doc(4, "A control record: what Raft itself says in the log and in snapshots.");
            out += "    #[doc(hidden)]\n    ControlRecord,\n";
            out += &render_doc(4, "Kafka's number of the record, as in its key.");
            out += "    record_type: i16;\n\n";
        }
    }
    for entry in &table.entries {
        let name = &entry.name;
        let variant = name.strip_suffix("Record").or_else(|| name.strip_suffix("Message")).unwrap_or(name);
        let (number, kafkas_name) = match (entry.kind, which) {
            (EntryKind::Record { key, .. }, RecordEnum::Metadata) => (key, snake_case(name).to_uppercase()),
            // Kafka names the type of a control record after its purpose, not after its message.
            (EntryKind::Control { number, .. }, RecordEnum::Control) => match variant {
                "Voters" => (number, "KRAFT_VOTERS".to_owned()),
                _ => (number, snake_case(variant).to_uppercase()),
            },
            _ => continue,
        };
        out += &render_doc(4, &entry.doc);
        out += &format!("    {variant}({name}) = {number}, {kafkas_name:?};\n");
    }
    out + "}\n\n"
}

fn render_entry(entry: &TableEntry, is_hidden: bool) -> String {
    let mut out = render_declaration(entry, is_hidden);
    out += &render_default_impl(entry);
    out += &render_debug_impl(entry);
    if let EntryKind::Record { lowest, highest, .. } | EntryKind::Control { lowest, highest, .. } = entry.kind {
        out += &format!("message!({}, {lowest}..={highest});\n\n", entry.name);
    }
    out += &render_fields_method(entry);
    out += &format!("impl WireField for {} {{\n", entry.name);
    if entry.kind == EntryKind::Struct {
        out += &format!("const SIZE_MIN: usize = {};\n\n", size_min(entry));
    }
    out += &render_encoder(entry);
    out += &render_decoder(entry);
    out += "fn value(&self, version: i16) -> FieldValue {\nFieldValue::Struct(self.fields(version))\n}\n}\n\n";
    out
}

fn render_declaration(entry: &TableEntry, is_hidden: bool) -> String {
    let mut out = render_doc(0, &entry.doc);
    let mut derives = vec!["Clone", "PartialEq"];
    if !has_secret(entry) {
        derives.insert(0, "Debug");
    }
    if entry.fields.iter().all(has_rusts_default) {
        derives.push("Default");
    }
    match entry.kind {
        EntryKind::Record { key, lowest, highest } => {
            out += &format!("///\n/// Api key {key}, {}.\n", describe_versions(lowest, highest));
        }
        EntryKind::Control { number, lowest, highest } => {
            out += &format!("///\n/// Type {number}, {}.\n", describe_versions(lowest, highest));
        }
        EntryKind::Struct => {}
    }

    if is_hidden {
        out += "#[doc(hidden)]\n";
    }
    out += &format!("#[derive({})]\npub struct {} {{\n", derives.join(", "), entry.name);
    for field in &entry.fields {
        out += &render_doc(4, &field_doc(field));
        out += &format!("    pub {}: {},\n", rust_name(field), rust_type(&field.kind));
    }
    out += &render_doc(4, "Tagged fields that this code does not know, kept as they are.");
    out + "    pub unknown_tags: UnknownTags,\n}\n\n"
}

fn describe_versions(lowest: i16, highest: i16) -> String {
    if lowest == highest { format!("version {lowest}") } else { format!("versions {lowest} to {highest}") }
}

/// The field's description and, unless they are the usual ones, its first version, tag and default.
fn field_doc(field: &TableField) -> String {
    let mut facts = Vec::new();
    if field.since > 0 {
        facts.push(format!("since version {}", field.since));
    }
    if let Some(tag) = field.tag {
        facts.push(format!("tag {tag}"));
    }
    match &field.default {
        Some(default) => facts.push(format!("default {default}")),
        None if field.kind.nullable => facts.push("default empty, not null".to_owned()),
        None => {}
    }

    let facts = facts.join(", ");
    match facts.split_at_checked(1) {
        Some((first, rest)) => format!("{} {}{rest}.", field.doc, first.to_uppercase()),
        None => field.doc.clone(),
    }
}

/// Implements `Default` if Kafka's defaults differ from those of `derive(Default)`.
fn render_default_impl(entry: &TableEntry) -> String {
    if entry.fields.iter().all(has_rusts_default) {
        return String::new();
    }
    let mut out = format!("impl Default for {} {{\nfn default() -> Self {{\nSelf {{\n", entry.name);
    for field in &entry.fields {
        out += &format!("{}: {},\n", rust_name(field), default_value(field));
    }
    out + "unknown_tags: UnknownTags::default(),\n}\n}\n}\n\n"
}

/// Implements `Debug` without the secrets.
fn render_debug_impl(entry: &TableEntry) -> String {
    if !has_secret(entry) {
        return String::new();
    }
    let mut out = format!("impl fmt::Debug for {} {{\n", entry.name);
    out += "fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {\n";
    out += &format!("f.debug_struct({:?})\n", entry.name);
    for field in &entry.fields {
        let name = rust_name(field);
        let shown = match (field.secret, field.kind.nullable) {
            (false, _) => format!("&self.{name}"),
            (true, false) => "&RedactedValue".to_owned(),
            (true, true) => format!("&RedactedValue::option(&self.{name})"),
        };
        out += &format!(".field({name:?}, {shown})\n");
    }
    out + ".field(\"unknown_tags\", &self.unknown_tags)\n.finish()\n}\n}\n\n"
}

fn render_fields_method(entry: &TableEntry) -> String {
    let mut out = format!("impl {} {{\n", entry.name);
    out += &render_doc(
        4,
        "The fields that `version` has, absent ones at their default. Unknown tagged fields are not among them.",
    );
    out += "#[doc(hidden)]\npub fn fields(&self, version: i16) -> NamedFields {\nFieldLister::new(version)\n";
    for field in &entry.fields {
        let add = if field.secret { "add_secret" } else { "add" };
        out += &format!(".{add}({}, {:?}, &self.{})\n", field.since, kafka_name(field), rust_name(field));
    }
    out + ".finish()\n}\n}\n\n"
}

fn render_encoder(entry: &TableEntry) -> String {
    let mut out =
        format!("fn put(&self, {}: i16, out: &mut Vec<u8>) -> Result<(), EncodeError> {{\n", version_parameter(entry));
    for field in entry.fields.iter().filter(|field| field.tag.is_none()) {
        let name = kafka_name(field);
        let rust = rust_name(field);
        let put = format!("put_field(out, version, {name:?}, &self.{rust})?;\n");
        out += &match field.since {
            0 => put,
            since => format!(
                "if version >= {since} {{\n{put}}} else if {} {{\nreturn Err(not_in_version(version, {name:?}));\n}}\n",
                render_is_set_condition(field)
            ),
        };
    }
    let tagged = list_tagged_fields(entry);
    if tagged.is_empty() {
        return out + "TagWriter::default().finish(&self.unknown_tags, 0, out)\n}\n\n";
    }

    out += "let mut tags = TagWriter::default();\n";
    for (tag, field) in &tagged {
        let name = kafka_name(field);
        let rust = rust_name(field);
        out += &format!("if {} {{\n", render_is_set_condition(field));
        if field.since > 0 {
            out += &format!("if version < {} {{\nreturn Err(not_in_version(version, {name:?}));\n}}\n", field.since);
        }
        out += &format!("tags.add({tag}, |out| put_field(out, version, {name:?}, &self.{rust}))?;\n}}\n");
    }
    out + &format!("tags.finish(&self.unknown_tags, {}, out)\n}}\n\n", tagged.len())
}

fn render_decoder(entry: &TableEntry) -> String {
    let tagged = list_tagged_fields(entry);
    let mut out = format!(
        "fn get(reader: &mut SliceReader<'_>, {}: i16) -> Result<Self, DecodeError> {{\n",
        version_parameter(entry)
    );
    out += if tagged.is_empty() { "Ok(Self {\n" } else { "let mut record = Self {\n" };
    for field in &entry.fields {
        let get = format!("get_field(reader, version, {:?})?", kafka_name(field));
        let value = match (field.tag, field.since) {
            (Some(_), _) => default_value(field),
            (None, 0) => get,
            (None, since) => format!("if version >= {since} {{ {get} }} else {{ {} }}", default_value(field)),
        };
        out += &format!("{}: {value},\n", rust_name(field));
    }
    if tagged.is_empty() {
        return out + "unknown_tags: read_unknown_tags(reader)?,\n})\n}\n\n";
    }

    out += "unknown_tags: UnknownTags::default(),\n};\n";
    out +=
        &format!("record.unknown_tags = read_tags(reader, version, {}, |tag, reader| {{\nmatch tag {{\n", tagged.len());
    for (tag, field) in &tagged {
        let guard = if field.since > 0 { format!(" if version >= {}", field.since) } else { String::new() };
        let name = kafka_name(field);
        let rust = rust_name(field);
        out += &format!("{tag}{guard} => record.{rust} = get_field(reader, version, {name:?})?,\n");
    }
    out + "_ => return Ok(false),\n}\nOk(true)\n})?;\nOk(record)\n}\n\n"
}

/// The name of the version parameter, which is unused if the entry has no fields.
fn version_parameter(entry: &TableEntry) -> &'static str {
    if entry.fields.is_empty() { "_version" } else { "version" }
}

/// The tagged fields, by ascending tag.
fn list_tagged_fields(entry: &TableEntry) -> Vec<(u32, &TableField)> {
    let mut tagged: Vec<_> = entry.fields.iter().filter_map(|field| Some((field.tag?, field))).collect();
    tagged.sort_by_key(|(tag, _)| *tag);
    tagged
}

fn has_secret(entry: &TableEntry) -> bool {
    entry.fields.iter().any(|field| field.secret)
}

/// Whether Kafka's default is the same as Rust's.
fn has_rusts_default(field: &TableField) -> bool {
    match &field.default {
        Some(default) => default == "null",
        None => !field.kind.nullable,
    }
}

fn default_value(field: &TableField) -> String {
    let FieldKind { base, array, nullable } = &field.kind;
    if let Some(default) = &field.default {
        return match base {
            _ if *nullable => "None".to_owned(),
            BaseType::Int { rust, newtype: true, .. } => format!("{rust}({default})"),
            _ => default.clone(),
        };
    }

    let value = match base {
        _ if *array => "Vec::new()".to_owned(),
        BaseType::Bool => "false".to_owned(),
        BaseType::Int { newtype: false, .. } => "0".to_owned(),
        BaseType::F64 => "0.0".to_owned(),
        BaseType::String => "String::new()".to_owned(),
        BaseType::Bytes => "Vec::new()".to_owned(),
        BaseType::Int { rust: name, .. } | BaseType::Uuid(name) | BaseType::Struct(name) => {
            format!("{name}::default()")
        }
    };
    if *nullable { format!("Some({value})") } else { value }
}

/// The condition under which the field differs from its default.
fn render_is_set_condition(field: &TableField) -> String {
    let name = rust_name(field);
    let FieldKind { base, array, nullable } = &field.kind;
    match (&field.default, base) {
        (Some(_), _) if *nullable => format!("self.{name}.is_some()"),
        (Some(_), BaseType::Bool) => format!("!self.{name}"),
        (None, BaseType::Bool) if !array => format!("self.{name}"),
        (None, BaseType::String | BaseType::Bytes) if !nullable => format!("!self.{name}.is_empty()"),
        (None, _) if *array && !nullable => format!("!self.{name}.is_empty()"),
        _ => format!("self.{name} != {}", default_value(field)),
    }
}

/// The minimum size of the struct in bytes: its fields at their shortest, in the smallest version, and the number of
/// its tags.
fn size_min(entry: &TableEntry) -> usize {
    let fields = entry.fields.iter().filter(|field| field.since == 0 && field.tag.is_none());
    1 + fields.map(|field| field_size_min(&field.kind)).sum::<usize>()
}

fn field_size_min(kind: &FieldKind) -> usize {
    match &kind.base {
        BaseType::Int { size, .. } if !kind.array => *size,
        BaseType::F64 if !kind.array => 8,
        BaseType::Uuid(_) if !kind.array => 16,
        // A length of zero, a bool, or no fields and no tags.
        _ => 1,
    }
}

fn rust_type(kind: &FieldKind) -> String {
    let base = match &kind.base {
        BaseType::Bool => "bool",
        BaseType::F64 => "f64",
        BaseType::String => "String",
        BaseType::Bytes => "Vec<u8>",
        BaseType::Int { rust: name, .. } | BaseType::Uuid(name) | BaseType::Struct(name) => name,
    };
    let array = if kind.array { format!("Vec<{base}>") } else { base.to_owned() };
    if kind.nullable { format!("Option<{array}>") } else { array }
}

fn rust_name(field: &TableField) -> String {
    snake_case(&field.name)
}

/// Kafka's name in JSON, which starts with a lower-case letter.
fn kafka_name(field: &TableField) -> String {
    let (first, rest) = field.name.split_at(1);
    first.to_lowercase() + rest
}

/// Converts, for example, `NextProducerId` to `next_producer_id`. KRaft counts as one word.
fn snake_case(name: &str) -> String {
    let name = name.replace("KRaft", "Kraft");
    let mut out = String::new();
    for (index, letter) in name.char_indices() {
        if letter.is_ascii_uppercase() && index > 0 {
            out.push('_');
        }
        out.push(letter.to_ascii_lowercase());
    }
    out
}

/// A doc comment, wrapped into lines.
fn render_doc(indent: usize, text: &str) -> String {
    let start = format!("{}///", " ".repeat(indent));
    let mut out = String::new();
    let mut line = start.clone();
    for word in text.split_whitespace() {
        if line.len() + 1 + word.len() > WIDTH {
            out += &line;
            out.push('\n');
            line.clone_from(&start);
        }
        line.push(' ');
        line += word;
    }
    out + &line + "\n"
}

#[cfg(test)]
mod tests {
    use super::super::table;
    use super::*;

    fn code(fields: &str) -> String {
        let table = table::parse(&format!("record SomeRecord | key 3 | versions 0-2 | A record.\n{fields}")).unwrap();
        write(&table, "the table")
    }

    /// Asserts that the code contains these lines, in this order and without others in between.
    fn assert_lines(code: &str, lines: &[&str]) {
        assert!(code.contains(&lines.join("\n")), "{lines:#?} is not in\n{code}");
    }

    #[test]
    fn names_become_snake_case_and_kraft_stays_one_word() {
        for (name, expected) in [
            ("TopicId", "topic_id"),
            ("EndPoints", "end_points"),
            ("LastKnownElr", "last_known_elr"),
            ("KRaftVersionFeature", "kraft_version_feature"),
            ("ZkMigrationStateRecord", "zk_migration_state_record"),
        ] {
            assert_eq!(snake_case(name), expected);
        }
    }

    #[test]
    fn long_comments_are_broken_between_words() {
        let text = render_doc(4, &"word ".repeat(60));
        assert!(
            text.lines().count() > 1 && text.lines().all(|line| line.len() <= WIDTH && line.starts_with("    /// w"))
        );
    }

    #[test]
    fn a_record_is_listed_under_kafkas_upper_case_name() {
        let code = code("");
        assert_lines(&code, &["    /// A record.", "    Some(SomeRecord) = 3, \"SOME_RECORD\";"]);
        assert_lines(&code, &["message!(SomeRecord, 0..=2);"]);
    }

    #[test]
    fn a_field_of_a_later_version_is_written_or_must_be_at_its_default() {
        let code = code("  On | bool | 2+ | | Whether.\n");
        assert_lines(
            &code,
            &[
                "if version >= 2 {",
                "put_field(out, version, \"on\", &self.on)?;",
                "} else if self.on {",
                "return Err(not_in_version(version, \"on\"));",
                "}",
            ],
        );
        assert_lines(&code, &["on: if version >= 2 { get_field(reader, version, \"on\")? } else { false },"]);
        assert_lines(&code, &["    /// Whether. Since version 2.", "    pub on: bool,"]);
    }

    #[test]
    fn tagged_fields_are_written_by_ascending_tag_and_only_when_set() {
        let code = code(
            "  Late | []NodeId? | 1+ | tag 1, default null | Late.\n\
             \x20 Leader | NodeId | 0+ | tag 0, default -2 | Who.\n",
        );
        assert_lines(
            &code,
            &[
                "if self.leader != NodeId(-2) {",
                "tags.add(0, |out| put_field(out, version, \"leader\", &self.leader))?;",
                "}",
                "if self.late.is_some() {",
                "if version < 1 {",
                "return Err(not_in_version(version, \"late\"));",
                "}",
                "tags.add(1, |out| put_field(out, version, \"late\", &self.late))?;",
                "}",
                "tags.finish(&self.unknown_tags, 2, out)",
            ],
        );
        assert_lines(&code, &["1 if version >= 1 => record.late = get_field(reader, version, \"late\")?,"]);
        assert_lines(&code, &["late: None,", "leader: NodeId(-2),", "unknown_tags: UnknownTags::default(),"]);
    }

    #[test]
    fn secrets_are_hidden_in_debug_output_and_marked_in_the_list_of_fields() {
        let code = code("  Key | bytes | 0+ | secret | A key.\n  Value | string? | 0+ | secret | A value.\n");
        assert_lines(
            &code,
            &[".field(\"key\", &RedactedValue)", ".field(\"value\", &RedactedValue::option(&self.value))"],
        );
        assert_lines(&code, &[".add_secret(0, \"key\", &self.key)"]);
        assert_lines(&code, &["#[derive(Clone, PartialEq)]", "pub struct SomeRecord {"]);
    }

    #[test]
    fn an_element_takes_at_least_its_fields_of_the_first_version_and_a_tag_count() {
        let code = code(
            "  Parts | []Part | 0+ | | Parts.\nstruct Part | A part.\n  A | u16 | 0+ | | A.\n  B | string | 0+ | | B.\n\
             \x20 C | TopicId | 0+ | | C.\n  D | i64 | 1+ | | D.\n  E | []NodeId | 0+ | | E.\n",
        );
        assert_lines(&code, &["const SIZE_MIN: usize = 21;"]);
    }
}
