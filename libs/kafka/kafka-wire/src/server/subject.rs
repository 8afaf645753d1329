//! The subject of a certificate in Java's notation, so that the principal is the same as in Kafka's brokers.
//!
//! Only the parts of X.509 before the subject are parsed: the certificate itself was verified before.

/// DER tags.
mod tag {
    pub(super) const INTEGER: u8 = 0x02;
    pub(super) const OBJECT_IDENTIFIER: u8 = 0x06;
    pub(super) const UTF8_STRING: u8 = 0x0c;
    pub(super) const PRINTABLE_STRING: u8 = 0x13;
    pub(super) const TELETEX_STRING: u8 = 0x14;
    pub(super) const IA5_STRING: u8 = 0x16;
    pub(super) const GENERAL_STRING: u8 = 0x1b;
    pub(super) const BMP_STRING: u8 = 0x1e;
    pub(super) const SEQUENCE: u8 = 0x30;
    pub(super) const SET: u8 = 0x31;
    /// The version field, which certificates of version 1 lack.
    pub(super) const VERSION: u8 = 0xa0;
}

/// The attributes that have a name in RFC 2253. All others are written as numbers.
const NAMES: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Characters that are always escaped with a backslash.
const ESCAPED: &str = ",=+<>#;\"\\";

/// The subject of a certificate in DER, in the format of `X500Principal.getName()`: RFC 2253, the most specific
/// attribute first. `None` if it can't be read. Java replaces bytes that are not valid text. Here they are an error,
/// because two different names must not become the same.
pub(super) fn subject(certificate: &[u8]) -> Option<String> {
    let mut outer = certificate;
    let mut certificate = read_content(&mut outer, tag::SEQUENCE)?;
    let mut signed = read_content(&mut certificate, tag::SEQUENCE)?;

    if signed.first() == Some(&tag::VERSION) {
        read_content(&mut signed, tag::VERSION)?;
    }
    // Skips the serial number.
    read_content(&mut signed, tag::INTEGER)?;
    // Skips the signature algorithm, the issuer, and the validity.
    for _ in 0..3 {
        read_content(&mut signed, tag::SEQUENCE)?;
    }

    let mut names = read_content(&mut signed, tag::SEQUENCE)?;
    let mut written = Vec::new();
    while !names.is_empty() {
        written.push(format_relative_name(read_content(&mut names, tag::SET)?)?);
    }
    written.reverse();
    Some(written.join(","))
}

/// One level of the name, usually a single attribute.
fn format_relative_name(mut set: &[u8]) -> Option<String> {
    let mut attributes = Vec::new();
    while !set.is_empty() {
        let mut attribute = read_content(&mut set, tag::SEQUENCE)?;
        let kind = decode_oid(read_content(&mut attribute, tag::OBJECT_IDENTIFIER)?)?;
        let value = read_element(&mut attribute)?;
        let name = NAMES.iter().find(|(number, _)| *number == kind).map(|(_, name)| *name);
        let written = match (name, decode_value(&value)) {
            (Some(name), AttributeValue::Text(text)) => format!("{name}={}", escape(&text)),
            (_, AttributeValue::Broken) => return None,
            (name, _) => format!("{}=#{}", name.unwrap_or(&kind), hexadecimal(value.whole)),
        };
        attributes.push(written);
    }
    if attributes.is_empty() {
        return None;
    }
    Some(attributes.join("+"))
}

/// A DER element.
struct DerElement<'a> {
    tag: u8,
    content: &'a [u8],
    /// The whole element, with tag and length.
    whole: &'a [u8],
}

/// Takes the next element. Lengths have at most four bytes, and tags one.
fn read_element<'a>(bytes: &mut &'a [u8]) -> Option<DerElement<'a>> {
    let all = *bytes;
    let [tag, first, rest @ ..] = all else { return None };
    // These bits announce a tag of several bytes.
    if tag & 0x1f == 0x1f {
        return None;
    }

    // A length below 128 is that byte itself. Otherwise the byte says how many bytes of length follow.
    let (length, rest) = match *first {
        short @ ..=0x7f => (usize::from(short), rest),
        long @ 0x81..=0x84 => {
            let (length, rest) = rest.split_at_checked(usize::from(long & 0x7f))?;
            let length = length.iter().fold(0_u32, |sum, byte| sum << 8 | u32::from(*byte));
            (usize::try_from(length).ok()?, rest)
        }
        _ => return None,
    };

    let (content, after) = rest.split_at_checked(length)?;
    *bytes = after;
    Some(DerElement { tag: *tag, content, whole: all.get(..all.len() - after.len())? })
}

/// Takes the content of the next element, which must have this tag.
fn read_content<'a>(bytes: &mut &'a [u8], tag: u8) -> Option<&'a [u8]> {
    read_element(bytes).filter(|element| element.tag == tag).map(|element| element.content)
}

/// An object identifier in dotted notation. `None` if a part has more than 128 bits.
fn decode_oid(bytes: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    let mut part = 0_u128;
    for byte in bytes {
        part = part.checked_mul(0x80)?.checked_add(u128::from(byte & 0x7f))?;
        if byte & 0x80 == 0 {
            // The first number encodes two parts, as 40 * first + second.
            if parts.is_empty() {
                let first = (part / 40).min(2);
                parts.push(first.to_string());
                part -= first * 40;
            }
            parts.push(part.to_string());
            part = 0;
        }
    }
    let is_complete = bytes.last()? & 0x80 == 0;
    if is_complete { Some(parts.join(".")) } else { None }
}

/// The value of an attribute.
enum AttributeValue {
    Text(String),
    /// Its type is not a string in Java.
    Binary,
    /// Its type is a string, but the content is not valid.
    Broken,
}

fn decode_value(value: &DerElement<'_>) -> AttributeValue {
    let bytes = value.content;
    let text = match value.tag {
        tag::UTF8_STRING => String::from_utf8(bytes.to_vec()).ok(),
        tag::PRINTABLE_STRING | tag::IA5_STRING | tag::GENERAL_STRING => {
            if bytes.is_ascii() {
                Some(bytes.iter().copied().map(char::from).collect())
            } else {
                None
            }
        }
        // Java decodes it as Latin-1.
        tag::TELETEX_STRING => Some(bytes.iter().copied().map(char::from).collect()),
        tag::BMP_STRING => {
            let (pairs, rest) = bytes.as_chunks::<2>();
            let chars = pairs.iter().map(|pair| char::from_u32(u16::from_be_bytes(*pair).into()));
            if rest.is_empty() { chars.collect() } else { None }
        }
        _ => return AttributeValue::Binary,
    };
    match text {
        Some(text) => AttributeValue::Text(text),
        None => AttributeValue::Broken,
    }
}

/// Escapes a value as in RFC 2253: special characters, and blanks at either end.
fn escape(text: &str) -> String {
    // Java treats a carriage return as a space here.
    let blank = |c: char| c == ' ' || c == '\r';
    let leading_blanks_end = text.len() - text.trim_start_matches(blank).len();
    let trailing_blanks_start = text.trim_end_matches(blank).len();
    let mut written = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        if c == '\0' {
            written.push_str("\\00");
            continue;
        }
        if at < leading_blanks_end || at >= trailing_blanks_start || ESCAPED.contains(c) {
            written.push('\\');
        }
        written.push(c);
    }
    written
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// A DER certificate with this subject.
    fn certificate(subject: &str) -> Vec<u8> {
        let folder = tempfile::tempdir().unwrap();
        let line = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -utf8 -keyout key.pem \
                    -outform DER -out made.der -subj";
        let run =
            Command::new("openssl").args(line.split_whitespace()).arg(subject).current_dir(folder.path()).output();
        let output = run.unwrap_or_else(|error| panic!("this test needs the program openssl: {error}"));
        assert!(output.status.success(), "{subject}: {}", String::from_utf8_lossy(&output.stderr));
        std::fs::read(folder.path().join("made.der")).unwrap()
    }

    /// The parts of a certificate that are parsed, with one attribute as the subject.
    fn with_attribute(kind: &[u8], tag: u8, value: &[u8]) -> Vec<u8> {
        let der = |tag: u8, parts: &[&[u8]]| {
            let content = parts.concat();
            [&[tag, u8::try_from(content.len()).unwrap()], &content[..]].concat()
        };
        let attribute = der(tag::SEQUENCE, &[&der(tag::OBJECT_IDENTIFIER, &[kind]), &der(tag, &[value])]);
        let subject = der(tag::SEQUENCE, &[&der(tag::SET, &[&attribute])]);
        let other = der(tag::SEQUENCE, &[]);
        let signed = der(tag::SEQUENCE, &[&der(tag::INTEGER, &[&[1]]), &other, &other, &other, &subject]);
        der(tag::SEQUENCE, &[&signed])
    }

    /// The expected values are Java 17's results.
    #[test]
    fn subjects_are_written_as_java_writes_them() {
        for (given, expected) in [
            ("/C=DE/ST=Berlin/L=Mitte/O=y/OU=x/CN=broker-1", "CN=broker-1,OU=x,O=y,L=Mitte,ST=Berlin,C=DE"),
            ("/DC=org/DC=example/UID=kafka/street=No. 1/CN=b", "CN=b,STREET=No. 1,UID=kafka,DC=example,DC=org"),
            (r"/O=A, B\\C/CN= lead and trail ", r"CN=\ lead and trail\ ,O=A\, B\\C"),
            (r##"/CN=D;E<F>"G"#H\+I=J"##, r##"CN=D\;E\<F\>\"G\"\#H\+I\=J"##),
            ("/O=y/CN=b+OU=x", "CN=b+OU=x,O=y"),
            (
                "/O=y/CN=b/emailAddress=a@b.c/serialNumber=7",
                "2.5.4.5=#130137,1.2.840.113549.1.9.1=#16056140622e63,CN=b,O=y",
            ),
            ("/O=Zürich/CN=日本", "CN=日本,O=Zürich"),
            ("/CN=   ", r"CN=\ \ \ "),
            ("/", ""),
        ] {
            assert_eq!(subject(&certificate(given)).as_deref(), Some(expected), "{given}");
        }
    }

    /// These are Java 17's results as well.
    #[test]
    fn every_kind_of_text_and_of_number_is_read() {
        const CN: &[u8] = &[0x55, 4, 3];
        for (tag, value, expected) in [
            (0x14, &b"Z\xfcrich"[..], "CN=Zürich"),
            (0x16, b"ia5", "CN=ia5"),
            (0x1b, b"gen", "CN=gen"),
            (0x1e, b"\x65\xe5\x67\x2c", "CN=日本"),
            (0x1c, b"\0\0\x65\xe5", "CN=#1c04000065e5"),
            (0x12, b"123", "CN=#1203313233"),
            (0x03, b"\0\x01", "CN=#03020001"),
            (0x0c, b"a\0b", r"CN=a\00b"),
            (0x0c, b"\r a \r", "CN=\\\r\\ a\\ \\\r"),
            (0x0c, b"#", r"CN=\#"),
            (0x0c, b" ", r"CN=\ "),
            (0x0c, b"a  b", "CN=a  b"),
            (0x0c, b"", "CN="),
        ] {
            assert_eq!(subject(&with_attribute(CN, tag, value)).as_deref(), Some(expected), "{tag:x} {value:?}");
        }
        let of_a_uuid = [
            0x69, 0x83, 0xdf, 0xf3, 0xfc, 0xd6, 0xab, 0xe7, 0xb8, 0xde, 0xf3, 0x92, 0xc5, 0x99, 0xb5, 0xce, 0x8a, 0xf1,
            0x01,
        ];
        for (kind, expected) in [
            (&[0x55, 4, 4][..], "2.5.4.4=#0c0178"),
            (&[0x88, 0x37, 3], "2.999.3=#0c0178"),
            (&[0x2a, 3], "1.2.3=#0c0178"),
            (&of_a_uuid, "2.25.2491814660388689022707664904261908609=#0c0178"),
        ] {
            assert_eq!(subject(&with_attribute(kind, 0x0c, b"x")).as_deref(), Some(expected));
        }
    }

    #[test]
    fn what_is_no_text_or_no_der_has_no_reading() {
        const CN: &[u8] = &[0x55, 4, 3];
        for (kind, tag, value) in [
            (CN, 0x0c, &b"\xff"[..]),
            (CN, 0x13, b"\xe4"),
            (CN, 0x1e, b"\xd8\x3d\xde\0"),
            (CN, 0x1e, b"odd"),
            (CN, 0x1f, b"long tag"),
            (b"", 0x0c, b"x"),
            (b"\x55\x84", 0x0c, b"x"),
            (&[0xff; 20], 0x0c, b"x"),
        ] {
            assert_eq!(subject(&with_attribute(kind, tag, value)), None, "{kind:?} {tag:x} {value:?}");
        }
        // An attribute without content, and an indefinite length.
        assert_eq!(subject(&[0x30, 0x80, 0, 0]), None);
        assert_eq!(subject(&[0x30, 0x84, 0xff, 0xff, 0xff, 0xff, 1]), None);
        assert_eq!(subject(&[0x30, 0x85, 0, 0, 0, 0, 0]), None);
    }

    #[test]
    fn no_cut_and_no_flipped_byte_makes_it_stumble() {
        let whole = certificate("/O=y/CN=broker-1");
        for end in 0..whole.len() {
            assert_eq!(subject(&whole[..end]), None, "{end}");
        }
        for at in 0..whole.len().min(200) {
            for value in [0, 0x7f, 0x80, 0xff, whole[at] ^ 1] {
                let mut broken = whole.clone();
                broken[at] = value;
                // The result does not matter, as long as there is one.
                let read = subject(&broken);
                assert!(read.is_none_or(|read| read.len() < 3 * broken.len()));
            }
        }
    }
}
