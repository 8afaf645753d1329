//! Checks that we interpret configuration files as Kafka does: its own classes read the same files, in every release
//! that can migrate and in the newest one.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use kafka_config::{Properties, resolve};
use proptest::collection::vec;
use proptest::sample::select;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;
use testbed::kafka::TestedRelease;
use zk_servers::{JAVA_QUICK_START, MavenArtifact, class_path, find_default_java, maven_jars};

const SOURCE: &str = include_str!("../../../java/configuration/Reads.java");

/// An environment variable that a file refers to.
const VARIABLE: (&str, &str) = ("BROKER_RACK", "ra=ck \\ 1");

/// Realistic files, and corner cases of the format.
const FILES: [&[u8]; 14] = [
    b"broker.id=1\nlog.dirs = /a, /b \nzookeeper.connect: z:2181/kafka\n",
    b"listeners=\\\n  PLAINTEXT://:9092,\\\n  SSL://:9093\n\n# a comment \\\nnum.partitions 3\r\nlast=1",
    b"one=\xfc\ntwo=\xc3\xbc\nthree=\\u00fc\\ud83d\\ude00\n",
    b"a=1\ra=2\r\n\\ b=3\n\x0cc\x0c=\x0c4\x0c\n\xa0d=\xa05\n",
    b"! x\\\ny=1\n#\n\\\n# z\n=5\n:\n",
    b"broken=\\u12\n",
    b"a\\:b\\=c\\ d=e\\\\\\\nf\\q\n",
    b"config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
      a=${file:@/secrets:password}\nb=<${file:@/secrets:absent}|${file:@/secrets:two words}>\nc=${other:x}${\n",
    b"config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
      a=${file:@/nowhere:password}\n",
    b"config.providers=d,e\nconfig.providers.d.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
      config.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
      a=${d:@:secrets}${d:@:absent}\nb=${e:BROKER_RACK}${e:ABSENT_VARIABLE}\n",
    b"config.providers=e\nconfig.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\na=${e:path:X}\n",
    b"config.providers=a, e\nconfig.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
      a=${e:BROKER_RACK}\n",
    b"a=${env:BROKER_RACK}\n",
    b"",
];

/// The pieces that random files are composed of.
const PIECES: [&str; 24] = [
    "a", "b", "key", "value", "=", ":", " ", "\t", "\x0c", "\n", "\n", "\r", "\r\n", "\\", "\\\\", "\\\n", "\\n",
    "\\u0041", "\\u00e9", "#", "!", "\u{a0}", "\u{e9}", "\\ ",
];

/// Kafka's interpretation of each file; `None` if it rejects it.
type Read = BTreeMap<String, Option<BTreeMap<String, String>>>;

fn jars(name: &str, artifacts: &[MavenArtifact]) -> String {
    class_path(&maven_jars(name, artifacts, &|line| eprintln!("{line}")).unwrap())
}

fn clients(version: &'static str) -> MavenArtifact {
    MavenArtifact::new("org.apache.kafka", "kafka-clients", version)
}

fn run(java: &str, arguments: &[&str]) -> String {
    let ran = Command::new(java).args(JAVA_QUICK_START).args(arguments).env(VARIABLE.0, VARIABLE.1).output().unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).unwrap()
}

fn text(digits: &str) -> String {
    let units =
        digits.as_bytes().chunks(4).map(|unit| u16::from_str_radix(std::str::from_utf8(unit).unwrap(), 16).unwrap());
    String::from_utf16(&units.collect::<Vec<_>>()).unwrap()
}

fn by_kafka(printed: &str, files: &Path) -> Read {
    let names = fs::read_dir(files).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    let mut read: Read = names.map(|name| (name, Some(BTreeMap::new()))).collect();
    for line in printed.lines() {
        let file = read.get_mut(line.split('\t').next().unwrap()).unwrap();
        match line.split('\t').collect::<Vec<_>>()[1..] {
            [key, value] => _ = file.as_mut().unwrap().insert(text(key), text(value)),
            _ => *file = None,
        }
    }
    read
}

fn by_us(file: &Path) -> Option<BTreeMap<String, String>> {
    let variable = |name: &str| (name == VARIABLE.0).then(|| VARIABLE.1.to_owned());
    let resolved = resolve(&Properties::read(file).ok()?, variable);
    let entries = resolved.properties.iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
    resolved.unreadable_keys.is_empty().then(|| entries.collect())
}

#[test]
fn files_are_read_as_every_release_reads_them() {
    let folder = tempfile::tempdir().unwrap();
    let [files, classes] = ["files", "classes"].map(|name| folder.path().join(name));
    fs::create_dir(&files).unwrap();
    fs::write(folder.path().join("secrets"), "password=h\u{fc}nter2\ntwo\\ words=\\u0041\\\n  b\n").unwrap();
    let place = folder.path().to_str().unwrap();
    for (number, bytes) in FILES.iter().enumerate() {
        let bytes: Vec<u8> = bytes.split(|&b| b == b'@').collect::<Vec<_>>().join(place.as_bytes());
        fs::write(files.join(format!("whole-{number:04}")), bytes).unwrap();
    }
    let mut runner = TestRunner::deterministic();
    let pieces = vec(select(&PIECES[..]), 0..30);
    for number in 0..2000 {
        let text = pieces.new_tree(&mut runner).unwrap().current().concat();
        let latin1: Vec<u8> = text.chars().map(|c| u8::try_from(u32::from(c)).unwrap()).collect();
        fs::write(files.join(format!("random-{number:04}")), latin1).unwrap();
    }

    let java = find_default_java().unwrap();
    let source = folder.path().join("Reads.java");
    fs::write(&source, SOURCE).unwrap();
    let compiler = jars(
        "compiler",
        &[MavenArtifact::new("org.eclipse.jdt", "ecj", "3.36.0"), clients(TestedRelease::V3_9.version())],
    );
    let [source, classes, files_name] = [&source, &classes, &files].map(|path| path.to_str().unwrap());
    let main = "org.eclipse.jdt.internal.compiler.batch.Main";
    run(&java, &["-cp", &compiler, main, "-17", "-proc:none", "-cp", &compiler, "-d", classes, source]);

    let ours: Read = by_kafka("", &files).into_keys().map(|name| (name.clone(), by_us(&files.join(name)))).collect();
    assert!(ours.values().any(Option::is_none) && ours.values().flatten().any(|read| read.len() > 2));
    for release in TestedRelease::WITH_MIGRATION.into_iter().chain([TestedRelease::V4]) {
        let kafkas = jars(&format!("kafka-clients-{release}"), &[clients(release.version())]);
        let printed = run(&java, &["-cp", &format!("{classes}:{kafkas}"), "configuration.Reads", files_name]);
        let theirs = by_kafka(&printed, &files);
        for (name, ours) in &ours {
            let bytes = fs::read(files.join(name)).unwrap();
            assert_eq!(ours, &theirs[name], "{release}, {name}: {}", bytes.escape_ascii());
        }
    }
}
