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
    let precedes_version = |dash: &usize| name[dash + 1..].starts_with(|character: char| character.is_ascii_digit());
    let end = name.match_indices('-').map(|(dash, _)| dash).find(precedes_version).unwrap_or(name.len());
    &name[..end]
}

/// The class path entries that the new release needs in addition to its own jars, `new_jars`. Kafka's script puts these
/// entries first, so a jar is left out if the new release ships its own version of it.
pub(crate) fn list_added_entries(process: &JavaProcess, new_jars: &[String]) -> Vec<String> {
    let release_jars = process.find_server_jar().map(|jar| parent(&jar.path));
    let agents: Vec<_> = process.options().into_iter().filter(|option| option.starts_with("-javaagent:")).collect();
    let is_replaced = |path: &str| new_jars.iter().any(|jar| name_artifact(jar) == name_artifact(path));

    let carry_over = |ClassPathEntry { written, path }: &ClassPathEntry| {
        let name = file_name(path);
        if is_replaced(path) {
            return None;
        }

        let is_outside_release = Some(parent(path)) != release_jars;
        if is_outside_release {
            // Confluent's script adds further folders of its package.
            if written.contains("/../share/java/") {
                return None;
            }
            // If the new release replaces one jar of a wildcard entry, the other jars must be listed one by one.
            let is_partly_replaced =
                process.class_path.iter().any(|other| other.written == *written && is_replaced(&other.path));
            return if is_partly_replaced { Some(path.clone()) } else { Some(written.clone()) };
        }

        let is_bundled = BUNDLED.split(' ').any(|prefix| name.starts_with(prefix));
        let is_added = name.ends_with(".jar") && !is_bundled && !agents.iter().any(|agent| agent.contains(name));
        if is_added { Some(path.clone()) } else { None }
    };

    let mut entries: Vec<_> = process.class_path.iter().filter_map(carry_over).collect();
    entries.dedup();
    entries
}
