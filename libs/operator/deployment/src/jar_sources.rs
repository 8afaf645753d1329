//! Tests that each embedded jar was built from the sources beside it, which `build-jar.sh` copies into the jar.

use std::fs;
use std::path::Path;

#[test]
fn every_jar_was_built_from_the_present_sources() {
    for (name, libs) in [
        ("agent", "target/kafka-4.4.0/lib"),
        ("forwarding", "target/kafka-3.9.2/lib"),
        ("probe", ""),
        ("retry", "target/kafka-3.9.2/lib"),
    ] {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
        let jar = fs::read(folder.join(format!("{name}.jar"))).unwrap();
        let mut paths = Vec::from_iter(fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()));
        paths.retain(|path| path.extension().is_some_and(|ending| ending == "java"));
        assert!(!paths.is_empty(), "{name}");
        for path in paths {
            let source = fs::read(&path).unwrap();
            assert!(
                jar.windows(source.len()).any(|part| part == source),
                "{path:?} has changed: run libs/operator/deployment/build-jar.sh {name} {libs}"
            );
        }
    }
}
