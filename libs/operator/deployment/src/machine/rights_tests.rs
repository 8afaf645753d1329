//! `rights.sh` against a user who plants links. `daemon` stands for the broker's user, and `games` for any other.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use tempfile::TempDir;

use super::{InstalledRelease, RemoteMachine, ScriptOutput, ShellScript, encode};

const FUNCTIONS: &str = concat!(
    include_str!("process.sh"),
    include_str!("../hosts/broker.sh"),
    include_str!("../hosts/switch.sh"),
    include_str!("../hosts/launch/smoke_test.sh")
);

const LAY_OUT: &str = r#"
    mkdir roots && echo only-for-root >roots/file && chmod 600 roots/file
    install -d -o daemon users && install -d users/inner && echo public >users/inner/file && chmod 600 users/inner/file
    ln -s "$PWD/roots/file" users/link && ln -s "$PWD/roots" users/folder-link && ln -s roots roots-link
    for owner in root games; do
        install -d -o $owner $owner-java && mkdir $owner-java/bin
        printf '#!/bin/sh\necho version \\"17\\"; echo %s >>%s/users/ran\n' $owner "$PWD" | install /dev/stdin $owner-java/bin/java
    done
"#;

/// `None` unless this is root, because no other user has anything to lose.
fn lay_out(case: &str) -> Option<TempDir> {
    if !nix::unistd::geteuid().is_root() {
        println!("case {case}: not run, it needs root");
        return None;
    }
    let folder = tempfile::tempdir().unwrap();
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).unwrap();
    let script = format!("umask 022; {LAY_OUT}");
    assert!(Command::new("sh").args(["-ec", &script]).current_dir(&folder).status().unwrap().success());
    Some(folder)
}

async fn run(folder: &TempDir, command: ShellCommand) -> Option<ScriptOutput> {
    let script = ShellScript::new(FUNCTIONS).for_user("daemon").with("at", folder.path()).then(command);
    RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.ok()
}

#[tokio::test]
async fn root_follows_only_its_own_links() {
    let Some(folder) = lay_out("root_follows_only_its_own_links") else { return };
    for (path, is_read) in [
        ("roots/file", true),
        ("roots-link/file", true),
        ("users/inner/file", true),
        ("users/link", false),
        ("users/folder-link/file", false),
    ] {
        let output = run(&folder, shell_command!("emit_file file \"$at\"/{}", path)).await;
        assert_eq!(output.is_some_and(|output| output.has("file")), is_read, "{path}");
    }
}

#[tokio::test]
async fn no_link_of_the_servers_user_gets_a_file_of_root_changed() {
    let Some(folder) = lay_out("no_link_of_the_servers_user_gets_a_file_of_root_changed") else { return };
    let content = encode("planted");
    for command in [
        shell_command!("put \"$at\"/users/folder-link/file daemon 600 {}", content),
        shell_command!("put \"$at\"/users/folder-link/new/file daemon 600 {}", content),
        shell_command!("put_like \"$at\"/users/copy \"$at\"/users/link {}", content),
        shell_command!("create_folder \"$at\"/users/folder-link/new daemon 700"),
        shell_command!("remove \"$at\"/users/folder-link/file"),
    ] {
        assert!(run(&folder, command.clone()).await.is_none(), "{command}");
        let roots = folder.path().join("roots");
        assert_eq!(fs::read_to_string(roots.join("file")).unwrap(), "only-for-root\n", "{command}");
        assert_eq!(fs::read_dir(&roots).unwrap().count(), 1, "{command}");
    }

    // The user's own files are written, and keep their owner.
    let own =
        shell_command!("put \"$at\"/users/a daemon 400 {0}; put_like \"$at\"/users/a \"$at\"/users/a {0}", content);
    assert!(run(&folder, own).await.is_some());
    let written = fs::metadata(folder.path().join("users/a")).unwrap();
    assert!(written.uid() != 0 && written.mode() & 0o777 == 0o400);
}

#[tokio::test]
async fn the_java_of_another_user_is_never_run() {
    let Some(folder) = lay_out("the_java_of_another_user_is_never_run") else { return };
    for (owner, is_chosen) in [("games", false), ("root", true)] {
        let home = format!("{}/{owner}-java", folder.path().display());
        let output = run(&folder, shell_command!("release=$at named_java={}; list_installed", home)).await.unwrap();
        assert_eq!(InstalledRelease::parse(&output, Some(&home)).java.is_ok(), is_chosen, "{owner}");
    }
    assert_eq!(fs::read_to_string(folder.path().join("users/ran")).unwrap(), "root\n");
}

#[tokio::test]
async fn a_user_that_does_not_exist_yet_is_not_replaced_by_a_shared_one() {
    let Some(folder) = lay_out("a_user_that_does_not_exist_yet_is_not_replaced_by_a_shared_one") else { return };
    let naming = shell_command!("set_user not-created-yet; as_user id -u | emit id; as_user id -un 2>&1 | emit name");
    let output = run(&folder, naming).await.unwrap();
    assert!(output.text("id") != "0" && output.text("name").contains("cannot find name"), "{}", output.text("name"));
}

#[tokio::test]
async fn a_folder_is_not_roots_if_the_servers_process_is_in_its_group() {
    let Some(folder) = lay_out("a_folder_is_not_roots_if_the_servers_process_is_in_its_group") else { return };
    for (groups, writer) in [("1", "root"), ("1,0", "daemon")] {
        let asking = "mkdir -p \"$at\"/shared; chmod 775 \"$at\"/shared; work_in \"$at\"/shared id -un | emit writer";
        let output = run(&folder, shell_command!("user_groups={}; eval {}", groups, asking)).await.unwrap();
        assert_eq!(output.text("writer"), writer, "{groups}");
    }
}

#[tokio::test]
async fn no_process_of_the_servers_user_can_write_into_the_report() {
    let Some(folder) = lay_out("no_process_of_the_servers_user_can_write_into_the_report") else { return };
    let forging = "for descriptor in 1 3; do (eval \"echo forged eA== >&$descriptor\") || true; done";
    assert!(!run(&folder, shell_command!("as_user sh -c {}", forging)).await.unwrap().has("forged"));
}

#[tokio::test]
async fn a_jar_that_links_into_another_users_folder_is_found() {
    let Some(folder) = lay_out("a_jar_that_links_into_another_users_folder_is_found") else { return };
    let linking = shell_command!("mkdir \"$at\"/libs; ln -s ../games-java/bin/java \"$at\"/libs/a.jar");
    let output = run(&folder, shell_command!("{}; find_open_part \"$at\"/libs 0 | emit open", linking)).await.unwrap();
    assert!(output.text("open").ends_with("games-java"), "{}", output.text("open"));
}

#[tokio::test]
async fn no_link_of_the_servers_user_chooses_which_file_is_the_brokers() {
    let Some(folder) = lay_out("no_link_of_the_servers_user_chooses_which_file_is_the_brokers") else { return };
    let linking = shell_command!("ln -sfn \"$at\"/roots/new \"$at\"/users/dangling");
    for (config, written) in
        [("users/dangling", "users/dangling"), ("users/link", "users/link"), ("roots-link/file", "roots/file")]
    {
        let locating = shell_command!("config=\"$at\"/{}; locate_own_file; echo \"$own_file\" | emit path", config);
        let output = run(&folder, shell_command!("{}; {}", linking, locating)).await.unwrap();
        assert!(output.text("path").ends_with(written), "{config}: {}", output.text("path"));
    }
}

#[tokio::test]
async fn a_file_that_the_servers_user_cannot_replace_is_refused_before_the_stop() {
    let Some(folder) = lay_out("a_file_that_the_servers_user_cannot_replace_is_refused_before_the_stop") else {
        return;
    };
    for (owner, is_staged) in [("root", false), ("daemon", true)] {
        let creating =
            shell_command!("install -D -o {} /dev/null \"$at\"/sticky/file; chmod 1777 \"$at\"/sticky", owner);
        let output = run(&folder, shell_command!("{}; note_staged \"$at\"/sticky/file", creating)).await;
        assert_eq!(output.is_some(), is_staged, "{owner}");
    }
}

#[tokio::test]
async fn a_broker_that_is_down_keeps_the_groups_of_its_service() {
    let Some(folder) = lay_out("a_broker_that_is_down_keeps_the_groups_of_its_service") else { return };
    let status = STANDARD.encode("Gid:\t1\t1\t1\t1\nGroups:\t5 60\n");
    fs::write(folder.path().join("roots/process"), format!("status {status}\n")).unwrap();
    let asking = shell_command!("copies=\"$at\"/roots; recall_groups; as_user id -G | emit groups");
    assert_eq!(run(&folder, asking).await.unwrap().text("groups"), "1 5 60");
}

#[tokio::test]
async fn a_probe_that_root_may_run_stays_roots() {
    let Some(folder) = lay_out("a_probe_that_root_may_run_stays_roots") else { return };
    let probing =
        "systemctl() { echo User=daemon; }; service= sandbox= trial=$at/roots; chmod 755 \"$trial\"; probe_service";
    run(&folder, shell_command!("eval {}", probing)).await.unwrap();
    assert_eq!(fs::metadata(folder.path().join("roots/run")).unwrap().uid(), 0);
}

#[tokio::test]
async fn the_servers_user_gets_no_temporary_folder_that_only_root_can_enter() {
    let Some(folder) = lay_out("the_servers_user_gets_no_temporary_folder_that_only_root_can_enter") else { return };
    let machine = RemoteMachine::new(&format!("env TMPDIR={}/roots", folder.path().display()), "b1").unwrap();
    let script = ShellScript::new("").for_user("daemon").then(shell_command!("as_user mktemp -u | emit path"));
    assert!(!machine.run("test", &script).await.unwrap().text("path").contains("roots"));
}

#[tokio::test]
async fn the_user_who_decides_a_path_is_named() {
    let Some(folder) = lay_out("the_user_who_decides_a_path_is_named") else { return };
    for (path, decider) in
        [("roots/file", "0"), ("roots-link/file", "0"), ("users/inner/file", "1"), ("users/link", "1")]
    {
        let output = run(&folder, shell_command!("find_controlling_user \"$at\"/{} | emit id", path)).await.unwrap();
        assert_eq!(output.text("id"), decider, "{path}");
    }
}

#[tokio::test]
async fn a_broker_in_a_system_service_outranks_the_processes_of_other_users() {
    let Some(folder) = lay_out("a_broker_in_a_system_service_outranks_the_processes_of_other_users") else { return };
    for (unit, candidates) in [("kafka", "10"), ("cron", "10 11")] {
        // Two processes of different users, of which the first is in that service.
        let machine = format!(
            "list_servers() {{ echo 10 1 1 a; echo 11 1 5 b; }}; \
             sed() {{ case $3 in /proc/10/*) echo 0::/system.slice/{unit}.service ;; esac | command sed \"$1\" \"$2\"; }}"
        );
        let listing = shell_command!("eval {}; list_candidates | cut -d ' ' -f 1 | xargs | emit found", machine);
        assert_eq!(run(&folder, listing).await.unwrap().text("found"), candidates, "{unit}");
    }
}

#[tokio::test]
async fn javas_counters_are_read_whatever_the_umask_but_not_from_a_folder_that_others_can_change() {
    let Some(folder) =
        lay_out("javas_counters_are_read_whatever_the_umask_but_not_from_a_folder_that_others_can_change")
    else {
        return;
    };
    for (owner, mode, is_read) in
        [("daemon", "755", true), ("daemon", "700", true), ("daemon", "775", false), ("games", "755", false)]
    {
        let counters = tempfile::Builder::new().prefix("hsperfdata_").tempdir_in("/tmp").unwrap();
        let reading = shell_command!(
            "pid=$$; echo counters | install -m 644 /dev/stdin {0}/$pid; chown {1} {0}; chmod {2} {0}; print_counters | emit read",
            counters.path(),
            owner,
            mode
        );
        assert_eq!(run(&folder, reading).await.unwrap().text("read") == "counters", is_read, "{owner} {mode}");
    }
}

/// The shell's own patterns took longer than a script may.
#[tokio::test]
async fn a_file_of_the_size_of_a_jar_is_read_whole() {
    let folder = tempfile::tempdir().unwrap();
    let jar = vec![7; 8 << 20];
    fs::write(folder.path().join("jar"), &jar).unwrap();
    let script = ShellScript::new("").with("at", folder.path()).then(shell_command!("emit_file jar \"$at\"/jar"));
    let output = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.unwrap();
    assert!(output.bytes("jar") == Some(&jar));
}
