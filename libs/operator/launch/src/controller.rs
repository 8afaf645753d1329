//! The service of Kafka's own controller.

use std::net::IpAddr;

use kafka_config::controller_config::size_controller_heap;

use crate::{JavaProcess, file_name};

/// The addresses at which an exporter listens. It keeps no text, because that comes from another machine, and goes into
/// a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExporterBinding {
    Any,
    Localhost,
    Loopback(IpAddr),
    /// One address or name of its machine.
    Machine,
}

impl ExporterBinding {
    /// `None` if the text is neither an address nor a name.
    fn parse(host: &str) -> Option<Self> {
        let address = host.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(host);
        match address.parse::<IpAddr>() {
            Ok(address) if address.is_unspecified() => Some(Self::Any),
            Ok(address) if address.is_loopback() => Some(Self::Loopback(address)),
            Ok(_) => Some(Self::Machine),
            Err(_) if !host.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it)) => None,
            // Java also reads short forms, such as 127.1.
            Err(_) if host == "localhost" || host.starts_with("127.") => Some(Self::Localhost),
            Err(_) => Some(Self::Machine),
        }
    }
}

/// Prometheus' JMX exporter, as a broker runs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricsExporter {
    /// The absolute path of its jar.
    pub jar: String,
    binding: ExporterBinding,
    /// The absolute path of its rules.
    pub rules: String,
}

impl MetricsExporter {
    /// Looks for an agent with the exporter's arguments, `[HOST:]PORT:FILE`, because its jar is often renamed.
    pub fn find(process: &JavaProcess) -> Option<Self> {
        process.options().into_iter().find_map(|option| {
            let (jar, arguments) = option.strip_prefix("-javaagent:")?.split_once('=')?;
            let (address, rules) = arguments.rsplit_once(':')?;
            let (host, port) = address.rsplit_once(':').map_or((None, address), |(host, port)| (Some(host), port));
            let binding = host.map_or(Some(ExporterBinding::Any), ExporterBinding::parse)?;
            (port.parse::<u16>().is_ok() && !file_name(jar).contains("jolokia")).then(|| Self {
                jar: process.resolve(jar),
                binding,
                rules: process.resolve(rules),
            })
        })
    }

    /// The option for a copy in `folder` on the machine `host`. It is no easier to reach than the broker's.
    pub fn render_option(&self, folder: &str, host: &str, port: u16) -> String {
        let bound = match self.binding {
            ExporterBinding::Any => String::new(),
            ExporterBinding::Localhost => "localhost:".to_owned(),
            ExporterBinding::Loopback(IpAddr::V4(address)) => format!("{address}:"),
            ExporterBinding::Loopback(IpAddr::V6(address)) => format!("[{address}]:"),
            ExporterBinding::Machine => format!("{host}:"),
        };
        format!("-javaagent:{folder}/exporter.jar={bound}{port}:{folder}/exporter.yml")
    }

    /// The rules for that copy. With an address in them it would report the broker's metrics.
    pub fn adapt_rules(text: &str) -> String {
        text.split_inclusive('\n').filter(|it| !it.starts_with("hostPort") && !it.starts_with("jmxUrl")).collect()
    }
}

/// How one of Kafka's controllers is started. Every path is absolute, and needs no quoting.
#[derive(Debug, Clone, Default)]
pub struct ControllerLaunch<'a> {
    /// Its id.
    pub id: i32,
    /// Its user.
    pub user: &'a str,
    /// The folder of its release.
    pub release: &'a str,
    /// Whether that is Kafka 4, and not 3.9.
    pub has_log4j_2: bool,
    /// The folder of its Java.
    pub java_home: &'a str,
    /// Its file.
    pub config: &'a str,
    /// The folder for [`Self::render_logging`].
    pub folder: &'a str,
    /// Its data directory.
    pub data_dir: &'a str,
    /// The result of [`MetricsExporter::render_option`], if the brokers have an exporter.
    pub exporter: Option<String>,
    /// The number of partitions in the cluster.
    pub partitions: u64,
    /// The memory that is available on its machine.
    pub available_mib: u64,
}

impl ControllerLaunch<'_> {
    /// The name and the text of its file for Log4j. Unlike Kafka's sample, this keeps at most 550 MB.
    pub fn render_logging(&self) -> (&'static str, &'static str) {
        match self.has_log4j_2 {
            true => ("log4j2.properties", include_str!("controller/log4j2.properties")),
            false => ("log4j.properties", include_str!("controller/log4j.properties")),
        }
    }

    /// Its variables as `NAME=VALUE`, without spaces.
    pub fn list_variables(&self) -> Vec<String> {
        // A broker beside it lives on the page cache, so the controller takes at most half of what is left.
        let (least, most) = size_controller_heap(self.partitions).into_inner();
        let logging = if self.has_log4j_2 { "log4j2.configurationFile=" } else { "log4j.configuration=file:" };
        let variables = [
            format!("JAVA_HOME={}", self.java_home),
            format!("KAFKA_HEAP_OPTS=-Xmx{}m", (self.available_mib / 2).clamp(least, most)),
            format!("LOG_DIR=/var/log/kafka-controller-{}", self.id),
            format!("KAFKA_LOG4J_OPTS=-D{logging}{}/{}", self.folder, self.render_logging().0),
        ];
        variables.into_iter().chain(self.exporter.iter().map(|it| format!("KAFKA_OPTS={it}"))).collect()
    }

    /// The text of its service.
    pub fn render_unit(&self) -> String {
        let Self { id, user, release, config, data_dir, .. } = self;
        let variables: String = self.list_variables().iter().map(|it| format!("Environment={it}\n")).collect();
        format!(
            include_str!("controller/kafka-controller.service"),
            id = id,
            user = user,
            release = release,
            config = config,
            data_dir = data_dir,
            variables = variables.trim_end()
        )
    }
}
