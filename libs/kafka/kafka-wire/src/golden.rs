//! Bodies of messages as encoded by Kafka 3.9, for tests; see `testdata/README.md`.

const FILE: &str = include_str!("../testdata/golden-rpcs.tsv");

fn hex(text: &str) -> Vec<u8> {
    text.as_bytes().chunks(2).map(|two| u8::from_str_radix(std::str::from_utf8(two).unwrap(), 16).unwrap()).collect()
}

/// The messages whose name has this suffix: name without the suffix, version and body.
pub(crate) fn golden(suffix: &str) -> impl Iterator<Item = (&'static str, i16, Vec<u8>)> {
    let rows = FILE.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let mut columns = line.split('\t');
        let mut next = || columns.next().unwrap();
        let name = next();
        let version = next().parse().unwrap();
        (name, version, hex(next()))
    });
    rows.filter_map(move |(name, version, body)| Some((name.strip_suffix(suffix)?, version, body)))
}
