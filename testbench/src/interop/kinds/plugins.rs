//! Authorizers and a principal builder that are not Kafka's own.

use std::convert::Infallible;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cluster::{ClusterFixture as _, SWAPPING_BUILDER, ScenarioRun, TestCluster, build_plugins};
use diagnostics::{Failure, run_blocking};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use testbed::kafka::{Properties, TestedRelease};
use tokio::task::JoinSet;
use zk_servers::{MavenArtifact, ZooKeeperRelease, maven_jars};

use super::cluster_in_use::{ClusterInUse, usual_setup};
use super::translated::LoadBalancer;

/// The names of those whom an authorizer with its own rules allows everything, a line for each.
const ALLOWED: &str = "allowed-users";

/// Kafka 3.9 has it, and Kafka 4 does not. Its version must be that of Jackson in Kafka 4.
const JACKSON_FOR_SCALA: MavenArtifact =
    MavenArtifact::new("com.fasterxml.jackson.module", "jackson-module-scala_2.13", "2.21.7");

/// The classes of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PluginClasses {
    /// This cluster is behind a load balancer too.
    OwnAuthorizer,
    /// Beside Kafka's ACLs.
    OwnBuilder,
    /// The authorizer of Open Policy Agent, from Maven.
    OpaAndBuilder,
}

pub(super) async fn run(run: &ScenarioRun, classes: PluginClasses) -> Result<(), Failure> {
    let has_builder = classes != PluginClasses::OwnAuthorizer;
    let mut settings = Properties::new();
    let mut jars = vec![build_plugins(run).await?];
    run.run_shell(&format!("printf '%s\\n' ANONYMOUS kafka admin worker >{ALLOWED}"))?;
    let (url, _policies) = serve_policies(run.folder.join(ALLOWED)).await?;
    match classes {
        PluginClasses::OwnAuthorizer => {
            settings.set("authorizer.class.name", "plugins.ListAuthorizer");
            settings.set("allowed.users.file", run.folder.join(ALLOWED).display());
            // The class reads neither, and so the controllers must not.
            settings.set("super.users", "User:guest");
            settings.set("allow.everyone.if.no.acl.found", true);
        }
        PluginClasses::OwnBuilder => {}
        PluginClasses::OpaAndBuilder => {
            jars.extend(fetch_opa(run).await?);
            settings.set("authorizer.class.name", "org.openpolicyagent.kafka.OpaAuthorizer");
            settings.set("opa.authorizer.url", url);
            settings.set("super.users", "User:kafka");
        }
    }
    if has_builder {
        settings.set("principal.builder.class", SWAPPING_BUILDER);
    }
    let zookeeper = match classes {
        PluginClasses::OwnAuthorizer => ZooKeeperRelease::V3_9,
        PluginClasses::OwnBuilder => ZooKeeperRelease::V3_6,
        PluginClasses::OpaAndBuilder => ZooKeeperRelease::V3_8,
    };
    let setup = usual_setup(run.from, zookeeper).relaying_clients().broker_settings(&settings).plugins(&jars);
    let mut balancer = LoadBalancer::default();
    let mut in_use;
    if classes == PluginClasses::OwnAuthorizer {
        in_use = balancer.start_cluster(run, setup).await?;
        balancer.add_controllers(&in_use).await?;
    } else {
        in_use = ClusterInUse::begin(TestCluster::start(run, setup).await?).await?;
    }
    if has_builder {
        in_use.users.admin = "root";
        in_use.users.guests = &["guest", "admin"];
    }

    run.run_shell("mv new-release/libs/plugins.jar aside.jar")?;
    let check = in_use.check().await?;
    run.run_shell("mv aside.jar new-release/libs/plugins.jar")?;
    run.check("`check` blocks with NAMED_USERS_ONLY", check.was_refused_with("NAMED_USERS_ONLY"), &check);
    let host = in_use.cluster.controllers.hosts[0];
    let is_missing =
        check.select_findings("CLASS_MISSING").iter().any(|finding| finding["subject"].to_string().contains(host));
    run.check("and with CLASS_MISSING for a controller's machine", is_missing, &check);
    let admins = if has_builder { "Login:root;User:admin" } else { "User:admin" };
    in_use.cluster.edit_file(r#""zk2kraft.admin.users" = """#, &format!(r#""zk2kraft.admin.users" = "{admins}""#))?;
    in_use.cluster.accept("NAMED_USERS_ONLY:*")?;
    if classes == PluginClasses::OwnAuthorizer {
        allow_controllers_user(run, &in_use).await?;
    }
    if classes == PluginClasses::OpaAndBuilder {
        run.run_shell("sed -i s/jackson-module-scala/absent-library/g new-release/bin/kafka-server-start.sh")?;
        let check = in_use.check().await?;
        run.run_shell("sed -i s/absent-library/jackson-module-scala/g new-release/bin/kafka-server-start.sh")?;
        let is_named = check.was_refused_with("CLASS_MISSING")
            && check.mentions("NoClassDefFoundError")
            && check.mentions("com/fasterxml");
        run.check(
            "`check` finds a library that the class only needs for other users than super users",
            is_named,
            check,
        );
    }
    in_use.go_half_way().await?;
    // A broker that goes back gets its old file and release, whatever its classes are.
    if classes == PluginClasses::OwnAuthorizer {
        in_use.go_back().await?;
    }
    in_use.restart_brokers().await?;
    if classes == PluginClasses::OwnAuthorizer {
        run.run_shell(&format!("sed -i s/^controller-/former-/ {ALLOWED}"))?;
        let migrate = in_use.cluster.attempt("migrate --yes").await?;
        let is_refused = migrate.was_refused_with("PLUGIN_TEST_FAILED") && migrate.blames("ClusterAction");
        run.check("nothing is finalized once the class refuses that user again", is_refused, migrate);
        run.run_shell(&format!("sed -i s/^former-/controller-/ {ALLOWED}"))?;
    }
    in_use.hand_over().await
}

/// Follows the advice of `check`.
async fn allow_controllers_user(run: &ScenarioRun, in_use: &ClusterInUse<'_>) -> Result<(), Failure> {
    let check = in_use.check().await?;
    let findings = check.select_findings("PLUGIN_TEST_FAILED");
    let remedy = findings.first().and_then(|finding| finding["remedy"].as_str()).unwrap_or_default();
    let user = remedy
        .split(|character: char| !character.is_alphanumeric() && character != '-')
        .find(|word| word.starts_with("controller-"));
    let is_named = check.was_refused() && user.is_some();
    let seen = match user {
        Some(user) => user.to_owned(),
        None => check.to_string(),
    };
    run.check("`check` finds that the class would refuse the user of Kafka's controllers", is_named, seen);
    run.run_shell(&format!("echo {} >>{ALLOWED}", user.unwrap_or_default())).map(drop)
}

/// The plug-in, and the libraries that it needs and Kafka 4 no longer has.
async fn fetch_opa(run: &ScenarioRun) -> Result<Vec<PathBuf>, Failure> {
    let kafka = run.lab.install_kafka(TestedRelease::V4).await?;
    let shell = run.lab.shell().clone();
    let plugin = MavenArtifact {
        without: &["org.apache.kafka"],
        ..MavenArtifact::new("org.openpolicyagent.kafka", "opa-authorizer", "1.5.1")
    };
    let fetch = move || {
        maven_jars("opa-authorizer", &[plugin, JACKSON_FOR_SCALA], &|line| shell.note(line))
            .map_err(|error| Failure::failed(error.to_string()))
    };
    let mut jars = run_blocking("the plug-in was not fetched", fetch).await?;
    let library = |jar: &Path| Some(jar.file_name()?.to_str()?.rsplit_once('-')?.0.to_owned());
    jars.retain(|jar| !kafka.class_path().split(':').any(|other| library(Path::new(other)) == library(jar)));
    Ok(jars)
}

/// Answers the questions of that plug-in from the list in this file. Returns its URL, and the task that serves it.
async fn serve_policies(allowed: PathBuf) -> Result<(String, JoinSet<()>), Failure> {
    let deaf = |error| Failure::failed("the policy server can't listen").because(&error);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.map_err(deaf)?;
    let url = format!("http://{}/allow", listener.local_addr().map_err(deaf)?);
    let mut serving = JoinSet::new();
    serving.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let allowed = allowed.clone();
            let service = hyper::service::service_fn(move |request| decide(request, allowed.clone()));
            tokio::spawn(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    Ok((url, serving))
}

async fn decide(request: Request<Incoming>, allowed: PathBuf) -> Result<Response<Full<Bytes>>, Infallible> {
    let body = request.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let question: Value = serde_json::from_slice(&body).unwrap_or_default();
    let name = &question["input"]["requestContext"]["principal"]["name"];
    let is_allowed = std::fs::read_to_string(allowed).unwrap_or_default().lines().any(|line| name == line);
    Ok(Response::new(Full::from(json!({"result": is_allowed}).to_string())))
}
