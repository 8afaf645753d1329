//! Scripts on a machine, with a local shell in place of ssh.

#![cfg(test)]

mod script_names;

use deployment::machine::{RemoteMachine, ShellScript, encode};
use metadata_core::shell_command;

#[tokio::test]
async fn a_greeting_is_ignored_and_a_failed_script_is_told_apart_from_a_failed_login() {
    let script = ShellScript::new("").then(shell_command!("decode {} | emit name", encode(b"a'\n\xff")));
    let run = async |reach, script: &ShellScript| RemoteMachine::new(reach, "b1").unwrap().run("test", script).await;
    let output = run("echo name Zm9yZ2Vk; env HOST={host}", &script).await.unwrap();
    assert_eq!(output.bytes("name"), Some(&b"a'\n\xff"[..]));

    let failed = run("env", &ShellScript::new("").then(shell_command!("fail no space"))).await.unwrap_err();
    assert_eq!(failed.to_string(), "a command on b1 has failed: no space");
    let refused = run("echo denied >&2; false", &script).await.unwrap_err();
    assert_eq!(refused.to_string(), "b1 can't be reached: denied");
    assert!(
        RemoteMachine::new("ssh {host}", "-oProxyCommand=x").is_err()
            && RemoteMachine::new("ssh {host}", "a;b").is_err()
    );
}

#[tokio::test]
async fn an_answer_without_an_end_is_cut_off() {
    for flood in [shell_command!("cat /dev/zero >&3"), shell_command!("cat /dev/zero >&2")] {
        let script = ShellScript::new("").then(flood);
        let failure = RemoteMachine::new("env", "b1").unwrap().run("test", &script).await.unwrap_err();
        assert!(failure.to_string().contains("its answer has more than 64 MiB"), "{failure}");
    }
}
