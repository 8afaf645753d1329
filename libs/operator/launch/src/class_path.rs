//! The jars that an operator has added to a release.

use crate::{ClassPathEntry, JavaProcess, file_name, parent};

/// The beginnings of the names of the jars in Apache's releases 2.8 to 3.9, and in Confluent's builds of them.
const BUNDLED: &str = "activation aopalliance argparse4j audience-annotations caffeine checker-qual classgraph commons- \
    confluent-log4j connect- error_prone hk2- jackson- jakarta. javassist javax. jaxb-api jersey- jetty- jline jopt-simple \
    jose4j jsr305 kafka.jar kafka_2. kafka-clients kafka-group-coordinator kafka-log4j-appender kafka-metadata kafka-raft \
    kafka-server kafka-shell kafka-storage kafka-streams kafka-tools kafka-transaction-coordinator log4j- lz4-java \
    maven-artifact metrics-core netty- opentelemetry-proto osgi-resource paranamer pcollections plexus-utils protobuf-java \
    reflections reload4j rocksdbjni scala- slf4j- snakeyaml snappy-java swagger-annotations trogdor zookeeper zstd-jni";

/// The name of a jar without its version.
fn name_artifact(jar: &str) -> &str {
    let name = file_name(jar).trim_end_matches(".jar");
    let is_version = |at: &usize| name[at + 1..].starts_with(|character: char| character.is_ascii_digit());
    &name[..name.match_indices('-').map(|(at, _)| at).find(is_version).unwrap_or(name.len())]
}

/// What the new release needs on its class path beside `new_jars`, its own. Kafka's script puts these first, so a jar
/// of which the new release has a build is left out.
pub(crate) fn list_added_entries(process: &JavaProcess, new_jars: &[String]) -> Vec<String> {
    let release_jars = process.find_server_jar().map(|jar| parent(&jar.path));
    let agents: Vec<_> = process.options().into_iter().filter(|option| option.starts_with("-javaagent:")).collect();
    let is_replaced = |path: &str| new_jars.iter().any(|jar| name_artifact(jar) == name_artifact(path));
    let carry = |ClassPathEntry { written, path }: &ClassPathEntry| {
        let name = file_name(path);
        if is_replaced(path) {
            return None;
        }
        if Some(parent(path)) != release_jars {
            let is_split = process.class_path.iter().any(|other| other.written == *written && is_replaced(&other.path));
            // Confluent's script adds further folders of its package.
            if written.contains("/../share/java/") {
                return None;
            }
            return if is_split { Some(path.clone()) } else { Some(written.clone()) };
        }
        let is_bundled = BUNDLED.split(' ').any(|prefix| name.starts_with(prefix));
        let is_added = name.ends_with(".jar") && !is_bundled && !agents.iter().any(|agent| agent.contains(name));
        if is_added { Some(path.clone()) } else { None }
    };
    let mut entries: Vec<_> = process.class_path.iter().filter_map(carry).collect();
    entries.dedup();
    entries
}
