//! Plans how a controller's machine keeps its program and files during an update, and gets them back. Pure.
//!
//! The commands use none of our shell functions, because the operator may be the one who runs them.

use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::{ControllerHost, OwnProgram};
use crate::change::{MachineChange, MachineStep};

/// Copies a file or fills a folder under a temporary name, so that `path` is never incomplete.
fn create_whole(path: &str, fill: impl FnOnce(&str) -> ShellCommand) -> ShellCommand {
    let part = format!("{path}.part");
    shell_command!("rm -rf {0} && {1} && mv {0} {2}", part, fill(&part), path)
}

fn copy_file(source: &str, target: &str) -> ShellCommand {
    create_whole(target, |part| shell_command!("cp -p {0} {1} && sync {1}", source, part))
}

fn locate_in(folder: &str, path: &str) -> String {
    format!("{folder}/{}", path.rsplit('/').next().unwrap_or_default())
}

impl ControllerHost<'_> {
    /// The folder with the controller's files from before an update. It exists for as long as the update is unfinished.
    pub(super) fn locate_kept_files(&self) -> String {
        format!("{}.before-update", self.own_file())
    }

    /// Controllers on one machine share the program, and so its copy.
    fn locate_kept_program(&self) -> String {
        format!("{}.before-update", self.file.controllers.program)
    }

    /// Copies the program and those of `paths` that exist, unless an unfinished update has done so: only its copies are known to work.
    pub(crate) fn plan_keeping(&self, paths: &[String]) -> MachineChange {
        let program = &self.file.controllers.program;
        let kept_program = self.locate_kept_program();
        let folder = self.locate_kept_files();
        let copy_files = create_whole(&folder, |part| {
            let copy = |path: &String| {
                shell_command!(
                    " && {{ [ ! -f {0} ] || {{ cp -p {0} {1} && sync {1}; }}; }}",
                    path,
                    locate_in(part, path)
                )
            };
            shell_command!("mkdir -p -m 700 {}{}", part, paths.iter().map(copy).collect::<ShellCommand>())
        });
        let steps = vec![
            MachineStep::run(copy_file(program, &kept_program), shell_command!("false")).only_if(shell_command!(
                "[ -f {} ] && [ ! -f {} ]",
                program,
                kept_program
            )),
            MachineStep::run(copy_files, shell_command!("false")).only_if(shell_command!("[ ! -d {} ]", folder)),
        ];
        self.plan(format!("keep the program and the files of controller {} during its update", self.id), None, steps)
    }

    /// Stops the controller, gives it what [`Self::plan_keeping`] has copied, and starts it.
    pub(crate) fn plan_restoration(&self, paths: &[String]) -> MachineChange {
        let folder = self.locate_kept_files();
        let mut copies = Vec::from_iter(paths.iter().map(|path| (locate_in(&folder, path), path)));
        copies.push((self.locate_kept_program(), &self.file.controllers.program));

        let commands = self.choose_commands();
        let mut steps = vec![MachineStep::run(commands.stop, shell_command!("false"))];
        for (kept, path) in copies {
            let copy = MachineStep::run(copy_file(&kept, path), shell_command!("has_same_content {} {}", kept, path));
            steps.push(copy.only_if(shell_command!("[ -f {} ]", kept)));
        }
        steps.push(MachineStep::follow_up(commands.start));
        self.plan(format!("put the old program and files of controller {} back", self.id), None, steps)
    }

    /// The folder is removed last, because it marks the update as unfinished.
    pub(super) fn remove_kept_files(&self) -> [MachineStep; 2] {
        [MachineStep::remove(self.locate_kept_program()), MachineStep::remove(self.locate_kept_files())]
    }

    pub(crate) fn plan_discarding(&self) -> MachineChange {
        self.plan(format!("end the update of controller {}", self.id), None, self.remove_kept_files().into())
    }

    /// Replaces only the program, once the new one has shown that it can read the data directory.
    pub(crate) fn plan_program_update(&self, program: &OwnProgram) -> MachineChange {
        let controllers = &self.file.controllers;
        let new = format!("{}.{}.new", controllers.program, self.id);
        let test_and_rename = shell_command!(
            "{0} controller status --data-dir {1} >/dev/null && mv {0} {2} || {{ rm -f {0}; exit 1; }}",
            new,
            controllers.data_dir(self.id),
            controllers.program
        );
        let steps = [self.write_program(program, new), MachineStep::run(test_and_rename, shell_command!("false"))];
        let is_due = shell_command!("! has_checksum \"$program\" {}", program.checksum);
        self.plan(
            format!("update zk2kraft beside controller {}", self.id),
            None,
            steps.map(|step| step.only_if(is_due.clone())).into(),
        )
    }
}

#[cfg(test)]
mod on_files {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;
    use std::path::Path;

    use metadata_core::message_code::MessageCode;

    use super::*;
    use crate::change::{MachineChanger as _, RootShell};
    use crate::hosts::controller::on_files::plant;
    use crate::machine::checksum;

    const STATUS: &str = include_str!("../../../../../testbench/frozen/0.1.0/socket/status.answer");

    fn write_program(path: &Path, script: &str) -> OwnProgram {
        let text = format!("#!/bin/sh\n{script}\n");
        // A shell writes it, because a file that another thread's child still has open can't be run.
        let mut shell = std::process::Command::new("sh");
        assert!(
            shell
                .args(["-c", "printf %s \"$1\" >\"$0\" && chmod 755 \"$0\""])
                .arg(path)
                .arg(&text)
                .status()
                .unwrap()
                .success()
        );
        OwnProgram { path: path.to_owned(), checksum: checksum(text.as_bytes()) }
    }

    #[tokio::test]
    async fn what_a_machine_had_before_the_first_attempt_comes_back_with_its_rights() {
        let root = tempfile::tempdir().unwrap();
        let names = ["etc/zk2kraft-3000.properties", "etc/key.pem", "program"];
        let file = plant(root.path(), &names.map(|name| (name, "old")));
        let host = ControllerHost::list_all(&file).unwrap().remove(0);
        let [own_file, key, program] = names.map(|name| root.path().join(name));
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        let paths = [&own_file, &key, &root.path().join("etc/added.pem")].map(|path| path.display().to_string());

        for attempt in ["first", "second"] {
            RootShell.apply(host.plan_keeping(&paths)).await.unwrap();
            for path in [&own_file, &key, &program] {
                fs::remove_file(path).unwrap();
                fs::write(path, attempt).unwrap();
            }
        }
        assert!(host.read_state().await.unwrap().has_kept_files);
        RootShell.apply(host.plan_restoration(&paths)).await.unwrap();
        RootShell.apply(host.plan_discarding()).await.unwrap();

        assert_eq!([&own_file, &key, &program].map(|path| fs::read_to_string(path).unwrap()), ["old"; 3]);
        assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!([root.path(), &root.path().join("etc")].map(|folder| folder.read_dir().unwrap().count()), [2, 2]);
    }

    #[tokio::test]
    async fn a_program_that_cannot_read_the_log_replaces_none() {
        for (script, is_replaced) in [("[ \"$1\" = --version ]", false), ("true", true)] {
            let [root, desk] = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let file = plant(root.path(), &[("program", "old")]);
            let host = ControllerHost::list_all(&file).unwrap().remove(0);
            let updated =
                RootShell.apply(host.plan_program_update(&write_program(&desk.path().join("new"), script))).await;
            assert_eq!(updated.is_ok(), is_replaced, "{script}");
            assert_eq!(fs::read_to_string(root.path().join("program")).unwrap() != "old", is_replaced);
            assert_eq!(root.path().read_dir().unwrap().count(), 1);
        }
    }

    #[tokio::test]
    async fn a_controller_that_this_build_does_not_understand_is_an_error_and_never_down() {
        use MessageCode::{AnswerUnreadable, ProgramTooOld};
        for (version, answer, refusal) in [
            ("0.1.0 (e6e0a28d)", STATUS.to_owned(), None),
            ("0.1.0", STATUS.replace("\"sealed\":false,", ""), Some(AnswerUnreadable)),
            ("0.1.0", STATUS.replace("\"v\":1", "\"v\":2"), Some(AnswerUnreadable)),
            ("99.0.0", STATUS.replace("\"v\":1", "\"v\":2"), Some(ProgramTooOld)),
            ("99.0.0", STATUS.to_owned(), Some(ProgramTooOld)),
        ] {
            let root = tempfile::tempdir().unwrap();
            let file = plant(root.path(), &[("3000/raft/x", ""), ("program.answer", &answer)]);
            let script =
                format!("if [ \"$1\" = --version ]; then echo 'zk2kraft {version}'; else cat \"$0.answer\"; fi");
            write_program(&root.path().join("program"), &script);
            match (ControllerHost::list_all(&file).unwrap()[0].read_state().await, refusal) {
                (Ok(state), None) => assert!(state.status.is_some() && state.build.unwrap().to_string() == version),
                (Err(failure), Some(code)) => assert!(failure.has_code(code), "{version}: {failure:#}"),
                (state, _) => panic!("{version}: {state:?}"),
            }
        }
    }
}
