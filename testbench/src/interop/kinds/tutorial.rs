//! Types the commands of `docs/tutorial.md` into a shell, on the ports that it names.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use cluster::ScenarioRun;
use diagnostics::Failure;
use metadata_core::shell_command;
use testbed::kafka::TestedRelease;
use testbed::repository_root;
use zk_servers::find_target_folder;

/// The program is installed already, and no server outlives a failure.
const PROLOGUE: &str = r#"set -e
trap 'kill -9 $(cat ./*.pid) 2> /dev/null || true' EXIT
PATH=$PWD/bin:$PATH
cargo() { :; }
"#;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    // These have start scripts that behave as Kafka's, which the new launch is derived from.
    let lab = repository_root().join("testbench/lab.sh");
    for release in [TestedRelease::V3_9, TestedRelease::V4] {
        run.lab.install_kafka(release).await?;
        let folder = run.folder.join(format!("kafka_2.13-{release}"));
        run.run_shell(&shell_command!(
            "CARGO_TARGET_DIR={} {} unpack {} {}",
            find_target_folder(),
            lab,
            release.version(),
            folder
        ))?;
    }
    let page = fs::read_to_string(repository_root().join("docs/tutorial.md"));
    let page = page.map_err(|error| Failure::failed("the tutorial can't be read").because(&error))?;
    // The reader has a terminal, and types yes.
    let program = shell_command!(
        "#!/bin/bash\nprintf 'yes\\nyes\\nyes\\n' | script --quiet --return --command \"$(printf '%q ' {} \"$@\")\" /dev/null\n",
        run.lab.program()
    );
    let wrapper = run.folder.join("bin/zk2kraft");
    let script = run.folder.join("tutorial.sh");
    let commands = to_script(&page).replace("=/opt/", &format!("={}/", run.folder.display()));
    fs::create_dir(run.folder.join("bin"))
        .and_then(|()| fs::write(&wrapper, &*program))
        .and_then(|()| fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)))
        .and_then(|()| fs::write(&script, PROLOGUE.to_owned() + &commands))
        .map_err(Failure::unwritten(&script))?;

    run.step("the commands of the tutorial are typed");
    let printed = run.run_shell(&shell_command!("timeout 900 bash tutorial.sh"))?;
    let last = printed.lines().last().unwrap_or_default().trim();
    run.check("its count of the messages is 1000", last == "1000", last);
    Ok(())
}

/// The page's commands, in order. A block of properties or a script is written to the file that the paragraph before it names
/// first.
fn to_script(page: &str) -> String {
    let parts: Vec<_> = page.split("```").collect();
    let (pairs, _) = parts.as_chunks();
    let blocks = pairs.iter().filter_map(|[before, block]| Some((before.trim_end(), block.split_once('\n')?)));
    let to_commands = |(before, (language, content)): (&str, (&str, &str))| match language {
        "properties" | "sh" => {
            let file =
                before.rsplit("\n\n").next().and_then(|paragraph| paragraph.split('`').nth(1)).unwrap_or_default();
            format!("cat > {file} <<'END'\n{content}END\n")
        }
        _ => content.to_owned(),
    };
    blocks.map(to_commands).collect()
}
