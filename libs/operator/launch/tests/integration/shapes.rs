//! The table of cases: what runs, what its service supplies, and what the new launch is. A real shell reads each file
//! of variables.

use std::process::Command;

use launch::LaunchConcern::{Change, Doubt, Obstacle};
use launch::*;

const START: &str = "ExecStart=/opt/kafka/bin/kafka-server-start.sh /etc/server.properties";

/// Variables are separated by `|`.
fn context(variables: &str) -> ProcessContext {
    ProcessContext::parse(
        &variables.replace('|', "\0"),
        "User: kafka\nGroup: kafka\nDirectory: /\nMax open files 1024 4096 files",
    )
}

fn jar(name: &str) -> ClassPathEntry {
    ClassPathEntry { written: format!("/opt/kafka/bin/../libs/{name}"), path: format!("/opt/old/libs/{name}") }
}

fn process(options: &str, variables: &str) -> JavaProcess {
    let words: Vec<_> =
        ["java"].into_iter().chain(options.split_whitespace()).chain(["-cp", "jars", "kafka.Kafka", "file"]).collect();
    JavaProcess {
        context: context(variables),
        class_path: vec![jar("kafka_2.13-3.9.2.jar")],
        first_ephemeral_port: 32768,
        ..JavaProcess::of_command_line(&words.join("\0"))
    }
}

fn service(lines: &str, variables: &str) -> BrokerService {
    let scripts = [
        ("/wait", "nc -z zk 2181"),
        ("/drain", "# ZooKeeper\ncurl lb"),
        ("/halt", "kill $(cat pid)"),
        ("/render", "sed -i s/a/b/ /etc/server.properties"),
    ];
    BrokerService {
        unit: ServiceUnit::parse(
            "kafka@a.service",
            &format!("[Service]\nSyslogIdentifier=k\nSuccessExitStatus=143\n{lines}"),
        ),
        supplied: context(variables),
        scripts: scripts.map(|(path, text)| (path.to_owned(), text.to_owned())).into(),
        ..BrokerService::default()
    }
}

fn derive(process: &JavaProcess, service: Option<&BrokerService>) -> LaunchPlan {
    let target = LaunchTarget {
        release: "/new",
        jars: &["rebuilt-2.0.jar".to_owned()],
        java: JavaRuntime { home: "/java17".to_owned(), version: 17, is_the_brokers: false },
        config: "/own/file",
        old_config: "/etc/server.properties",
        environment_file: "/own/env",
        added_options: &[],
        dropped_options: &["-Ddropped".to_owned()],
    };
    LaunchPlan::derive(process, service, &target)
}

/// The value that the start script gets for a variable, if the service supplies these.
fn evaluate(plan: &LaunchPlan, supplied: &str, name: &str) -> String {
    let script = format!("{}printf %s \"${name}\"", plan.environment);
    let output = Command::new("/bin/sh")
        .args(["-ec", &script])
        .env_clear()
        .envs(context(supplied).environment)
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_start_script_gets_what_the_process_had() {
    const LOGS: &str = "-Dkafka.logs.dir=/opt/kafka/bin/../logs";
    const PORT: &str = "-Dcom.sun.management.jmxremote.port=9999";
    let java_8 = "-Xloggc:/gc.log -verbose:gc -XX:+PrintGCDateStamps";
    // The options, the variables of the process, those of its service, and one result.
    for (options, own, supplied, expected) in [
        ("-Xmx1G -Xms1G", "", "", "KAFKA_HEAP_OPTS="),
        ("-Xmx6G", "", "", "KAFKA_HEAP_OPTS=-Xmx6G"),
        ("-Xmx6G", "", "KAFKA_HEAP_OPTS=-Xmx2G", "KAFKA_HEAP_OPTS=-Xmx6G"),
        ("", "", "", "KAFKA_HEAP_OPTS= "),
        ("-Xmx1G -Xms1G -Xmx6G", "KAFKA_OPTS=-Xmx6G", "", "KAFKA_OPTS=-Xmx6G "),
        ("-XX:+UseZGC", "", "KAFKA_HEAP_OPTS=-XX:+UseZGC", "KAFKA_JVM_PERFORMANCE_OPTS= "),
        ("-server -XX:+UseParNewGC -XX:MaxPermSize=1m", "", "", "KAFKA_JVM_PERFORMANCE_OPTS=-server"),
        (
            java_8,
            "",
            &format!("KAFKA_GC_LOG_OPTS={java_8}"),
            "KAFKA_GC_LOG_OPTS=-Xlog:gc*:file=/gc.log:time,tags:filecount=10,filesize=100M ",
        ),
        ("-Xloggc:/l/kafkaServer-gc.log -Dkafka.logs.dir=/l", "", "", "KAFKA_GC_LOG_OPTS="),
        (LOGS, "", "", "LOG_DIR=/opt/old/logs"),
        (PORT, "JMX_PORT=9999", "", "JMX_PORT=9999"),
        (PORT, "", "", &format!("KAFKA_JMX_OPTS={PORT}")),
        ("", "JMX_PORT=9999", "JMX_PORT=9999", "JMX_PORT="),
        ("-Da=1 -Db=2 -Ddropped=3", "", "KAFKA_OPTS=-Da=1", "KAFKA_OPTS=-Db=2 -Da=1"),
        ("-Da=1 -Da=2", "", "KAFKA_OPTS=-Da=1", "KAFKA_OPTS=-Da=2  "),
        ("", "PASSWORD=old", "PASSWORD=new", "PASSWORD=new"),
        (
            "-javaagent:/opt/kafka/e.jar=1:/srv/opt/kafka/e",
            "",
            "",
            "KAFKA_OPTS=-javaagent:/opt/old/e.jar=1:/srv/opt/kafka/e ",
        ),
        ("", "JAVA_HOME=/java8", "JAVA_HOME=/java8", "JAVA_HOME=/java17"),
        ("", "TOKEN=it's $(a)\n\"b\"|a;b=c", "", "TOKEN=it's $(a)\n\"b\""),
        ("", "SSH_AUTH_SOCK=/a", "", "SSH_AUTH_SOCK="),
        ("", "EXTRA_ARGS=-daemon -loggc", "EXTRA_ARGS=-daemon -loggc", "EXTRA_ARGS=-loggc"),
    ] {
        let (name, value) = expected.split_once('=').unwrap();
        let plan = derive(&process(options, own), Some(&service(START, supplied)));
        assert_eq!(evaluate(&plan, supplied, name), value, "{options}, {own}, {supplied}");
    }
}

#[test]
fn what_is_set_in_the_service_later_counts() {
    let before = "JAVA_HOME=/java8|PASSWORD=old|KAFKA_OPTS=-Da|KAFKA_JVM_PERFORMANCE_OPTS=-XX:+AggressiveOpts";
    let plan = derive(
        &process("-Xmx6G -XX:+AggressiveOpts -Djaas=a -javaagent:/e.jar=1 -Da", before),
        Some(&service(START, before)),
    );
    let patched = concat!(env!("CARGO_TARGET_TMPDIR"), "/java8");
    let install = r#"echo "echo 'openjdk full version \"1.8.0_472\"' >&2" | install -D /dev/stdin "$0/bin/java""#;
    assert!(Command::new("sh").args(["-c", install, patched]).status().unwrap().success());
    for (name, later, expected) in [
        ("KAFKA_HEAP_OPTS", "-Xmx8G", "-Xmx8G"),
        ("JAVA_HOME", "/java21", "/java21"),
        ("JAVA_HOME", patched, "/java17"),
        ("KAFKA_OPTS", "-Db", "-Djaas=a -javaagent:/e.jar=1 -Db"),
        ("KAFKA_OPTS", "-javaagent:/b/e.jar=2", "-Djaas=a -javaagent:/b/e.jar=2"),
        ("KAFKA_JVM_PERFORMANCE_OPTS", "-XX:+AggressiveOpts -Xss1m", " -Xss1m "),
    ] {
        assert_eq!(evaluate(&plan, &format!("{name}={later}"), name), expected);
    }
    assert!(!plan.environment.contains("PASSWORD"));
}

#[test]
fn without_a_service_the_result_does_not_depend_on_the_supervisor() {
    let own = "KAFKA_OPTS=-javaagent:/a.jar|CLASSPATH=/opt/kafka/bin/../libs/kafka_2.13-3.9.2.jar";
    let plan = derive(&process("-javaagent:/a.jar", own), None);
    for supplied in ["", own] {
        assert_eq!(
            ["KAFKA_OPTS", "CLASSPATH"].map(|variable| evaluate(&plan, supplied, variable)),
            ["-javaagent:/a.jar", ""]
        );
    }
}

#[test]
fn only_an_unedited_logging_file_gives_way_to_that_of_the_new_release() {
    for (checksum, expected) in
        [("0c5e8124cf9f8bc1", ""), ("other", "-Dlog4j.configuration=file:/opt/old/config/log4j.properties")]
    {
        let old = process("-Dlog4j.configuration=file:/opt/kafka/bin/../config/log4j.properties", "");
        let plan = derive(&JavaProcess { logging_checksum: checksum.to_owned(), ..old }, Some(&service(START, "")));
        assert_eq!(evaluate(&plan, "", "KAFKA_LOG4J_OPTS"), expected);
    }
}

#[test]
fn added_jars_stay_on_the_class_path_unless_the_new_release_has_them() {
    let mut old = process("-javaagent:/opt/kafka/libs/exporter.jar", "");
    old.class_path.extend(["zookeeper-3.8.4.jar", "kafka-oauth-0.15.jar", "rebuilt-1.0.jar", "exporter.jar"].map(jar));
    old.class_path.extend(
        ["/p/a.jar", "/p/b.jar"].map(|jar| ClassPathEntry { written: "/p/*".to_owned(), path: jar.to_owned() }),
    );
    assert_eq!(derive(&old, None).class_path, "/opt/old/libs/kafka-oauth-0.15.jar:/p/*");
    old.class_path.push(ClassPathEntry { written: "/p/*".to_owned(), path: "/p/rebuilt-1.jar".to_owned() });
    assert!(derive(&old, None).class_path.ends_with(":/p/a.jar:/p/b.jar"));
}

#[test]
fn every_command_of_a_service_is_harmless_or_taken_out_or_a_finding() {
    let ours = format!("# /etc/kafka.service.d/{DROP_IN}\n[Service]\nExecStop=");
    // More lines of the service, the drop-in after its ExecStart, and the findings.
    let rows: &[(&str, &str, &[LaunchConcern])] = &[
        ("", "", &[]),
        ("ExecStartPre=-/bin/mkdir -p /a\nExecStop=/bin/kill $MAINPID", "", &[]),
        ("ExecStop=/k/bin/kafka-server-stop.sh", "ExecStop=", &[]),
        (&format!("ExecStop=/k/bin/kafka-server-stop.sh\n{ours}"), "ExecStop=", &[]),
        ("ExecStop=/k/bin/kafka-server-stop.sh\nExecStop=", "", &[]),
        (
            "ExecStop=/drain \\\n# why\n secret\nExecStop=-/usr/bin/kafka-server-stop",
            "ExecStop= ExecStop=/drain ...",
            &[Change],
        ),
        ("ExecStop=/bin/sh /halt\nKillMode=none", "ExecStop= KillMode=control-group", &[Change]),
        ("ExecStartPre=-/bin/sh -c 'pidof java | xargs kill'", "ExecStartPre=", &[Change]),
        ("ExecStart=\nExecStart=/bin/sh -c '/k/kafka-server-start.sh f | tee log'", "", &[Change]),
        ("ExecStartPre=/drain", "", &[Change]),
        ("ExecStartPre=/wait", "", &[Doubt]),
        ("ExecStartPre=/bin/sh -c 'sleep 1; nc -z zk 2181'", "", &[Doubt]),
        ("ExecStartPre=/render", "", &[Doubt]),
        ("ExecStart=\nExecStart=/render", "", &[Change, Doubt]),
        ("ExecStart=\nExecStart=/bin/sh -c '/k/kafka-server-start.sh f >log'", "", &[]),
        (
            "Type=forking\nPIDFile=/p\nExecStart=\nExecStart=/init start\nExecStop=/init stop",
            "ExecStop= Type=simple PIDFile=",
            &[Change],
        ),
        ("ExecStop=/bin/sh -c '/deregister; /k/bin/kafka-server-stop.sh'", "ExecStop=", &[Change]),
        (
            "ExecStart=\nExecStart=/bin/su kafka -c /start\nExecStopPost=/bin/su kafka -c /deregister",
            "ExecStopPost=",
            &[Change, Change],
        ),
        (START, "", &[Obstacle]),
        (&format!("# /etc/kafka.service.d/zzz.conf\n[Service]\nExecStart=\n{START}"), "", &[Obstacle]),
    ];
    for (lines, drop_in, concerns) in rows {
        let plan = derive(&process("", ""), Some(&service(&format!("{START}\n{lines}"), "")));
        assert_eq!(plan.describe_starter()[2..].join(" "), *drop_in, "{lines}");
        assert_eq!(Vec::from_iter(plan.findings.iter().map(|finding| finding.concern)), *concerns, "{lines}");
        assert_eq!(plan.repeats_command(), lines.contains("secret"), "{lines}");
    }
}

#[test]
fn the_service_does_what_a_wrapper_did_as_root_and_a_smoke_test_gets_its_sandbox() {
    let old = JavaProcess { output: Some(OutputFile { path: "/out".to_owned(), appends: true }), ..process("", "") };
    let supplied = ProcessContext::parse("", "User: root\nMax open files 1024 1024 files");
    let lines =
        format!("{START}\nProtectSystem=strict\nRuntimeDirectory=k\nEnvironment=A=%p-%i-%%p\n[Install]\nAlias=k");
    let plan = derive(&old, Some(&BrokerService { supplied, ..service(&lines, "") }));
    let privileges = "User=kafka\nGroup=kafka\nPermissionsStartOnly=yes\nLimitNOFILE=4096";
    assert!(plan.starter.ends_with(&format!("/new/bin/kafka-server-start.sh /own/file >>/out 2>&1'\n{privileges}\n")));
    assert!(
        launch::render_lines(&plan.sandbox)
            .ends_with(&format!("143\nProtectSystem=strict\nEnvironment=A=kafka-%i-%%p\n{privileges}\n"))
    );
}

#[test]
fn a_secret_is_only_in_the_file_of_variables() {
    let mut old = process("-Dany=s3cret1 -javaagent:/j.jar=password=s3cret2", "VAULT_TOKEN=s3cret3");
    old.words.insert(1, "-XX:OnError=curl s3cret4".to_owned());
    let plan = derive(&old, Some(&service("ExecStart=/bin/sh -c 'A=s3cret5 /start'", "VAULT_TOKEN=s3cret6")));
    let echoed = redact_output(&format!("Picked up A: s3cret7\n{} s3cret3", old.words.join(" ")), &old);
    let shown = format!("{:?} {} {echoed}", plan.findings, plan.starter);
    assert!(plan.findings.len() == 3 && plan.environment.contains("s3cret1") && !shown.contains("s3cret"), "{shown}");
}

#[test]
fn only_what_an_operator_would_miss_is_a_loss() {
    let running = |options, ports: &[u16], files: &[&str]| JavaProcess {
        ports: ports.iter().copied().collect(),
        written_files: files.iter().map(|file| (*file).to_owned()).collect(),
        ..process(options, "")
    };
    let old = running(
        "-Xmx6G -javaagent:/e-1.jar=40001:f",
        &[8778, 9091, 40001, 40002],
        &["/l/gc.log.0.current", "/d/a.tmp"],
    );
    let same = running("-Xmx6144m -javaagent:/b/e-2.jar", &[8778, 40001], &["/l/gc.log"]);
    let bare = running("-Xmx6G -Xmx1G", &[], &["/m/gc.log"]);
    let compare = |new, dropped: &[String]| list_losses(&old, new, dropped, "A://:9091").join(", ");
    assert_eq!(compare(&same, &[]), "");
    assert_eq!(
        compare(&bare, &[]),
        "its heap of 6G (it has 1G), the agent e-1.jar, the port 8778, the port 40001, the log file /l/gc.log.0.current"
    );
    assert_eq!(
        compare(&bare, &["-Xmx".to_owned(), "-javaagent".to_owned()]),
        "the port 8778, the log file /l/gc.log.0.current"
    );
}

#[test]
fn a_controller_gets_the_brokers_exporter_and_a_heap_that_fits() {
    for (arguments, bound) in [
        ("7071:/r", Some("")),
        ("127.0.0.1:7071:/r", Some("127.0.0.1:")),
        ("b1:7071:/r", Some("c1:")),
        ("10.0.0.1:7071:/r", Some("c1:")),
        ("[::]:7071:/r", Some("")),
        ("[::1]:7071:/r", Some("[::1]:")),
        ("localhost:7071:/r", Some("localhost:")),
        ("127.1:7071:/r", Some("localhost:")),
        ("127.0.0.1\nExecStartPre=+/bin/true\n#:7071:/r", None),
        ("127.0.0.1;id;:7071:/r", None),
        ("127.$(id):7071:/r", None),
        ("port=1", None),
    ] {
        let found =
            MetricsExporter::find(&JavaProcess::of_command_line(&format!("java\0-javaagent:/a.jar={arguments}")));
        assert_eq!(
            found.map(|exporter| exporter.render_option("/c", "c1", 9091)),
            bound.map(|host| format!("-javaagent:/c/exporter.jar={host}9091:/c/exporter.yml"))
        );
    }
    for (partitions, available_mib, heap) in
        [(0, 64_000, 1024), (0, 1000, 500), (200_000, 64_000, 3367), (200_000, 3000, 2599)]
    {
        let unit = ControllerLaunch { partitions, available_mib, ..ControllerLaunch::default() }.render_unit();
        assert!(unit.contains(&format!("-Xmx{heap}m\n")), "{unit}");
    }
}

#[test]
fn only_what_is_in_force_holds_on_to_the_old_release() {
    let plan = derive(&process("-Dkafka.logs.dir=/opt/kafka/bin/../logs", ""), Some(&service(START, "")));
    let unit = format!(
        "[Service]\n{START}\nEnvironment=A=file:/opt/kafka/jaas B=/opt/kafka_4 C=/opt/older/log4j\n# /k.service.d/{DROP_IN}\n{}",
        plan.starter
    );
    let text = ServiceUnit::parse_with_ours("k.service", &unit).render_settings() + &plan.environment;
    let folders = find_old_release(&plan.environment);
    let mut paths = list_paths(&text);
    paths.retain(|path| folders.iter().any(|folder| std::path::Path::new(path).starts_with(folder)));
    assert_eq!(paths, ["/opt/kafka/jaas", "/opt/old/logs"]);
}
