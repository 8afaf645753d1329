//! The release and the Java that a broker is to run.

/// An installed Java.
#[derive(Debug, Clone, Default)]
pub struct JavaRuntime {
    /// The folder with `bin/java`.
    pub home: String,
    /// Its major version, such as 8 or 17.
    pub version: u32,
    /// Whether the broker runs with it now.
    pub is_the_brokers: bool,
}

/// What a broker is to run. Every path is absolute, and needs no quoting.
#[derive(Clone, Default)]
pub struct LaunchTarget<'a> {
    /// The folder of the release.
    pub release: &'a str,
    /// The names of its jars.
    pub jars: &'a [String],
    /// Its Java.
    pub java: JavaRuntime,
    /// The path of the broker's new configuration file.
    pub config: &'a str,
    /// The path of its present configuration file.
    pub old_config: &'a str,
    /// Where [`LaunchPlan::environment`](crate::LaunchPlan::environment) will be.
    pub environment_file: &'a str,
    /// Java options to add to the broker's own.
    pub added_options: &'a [String],
    /// The prefixes of the Java options to drop.
    pub dropped_options: &'a [String],
}

impl LaunchTarget<'_> {
    pub(crate) fn start_script(&self) -> String {
        format!("{}/bin/kafka-server-start.sh", self.release)
    }

    pub(crate) fn drops(&self, option: &str) -> bool {
        crate::java_options::is_dropped(option, self.dropped_options)
    }
}
