//! Predicts whether a client works with Kafka 4, from the software name and version that it has sent to a broker
//! (KIP-511).
//!
//! The source is `testdata/client-releases.tsv`, which has the results of real clients at Kafka 3.9 and Kafka 4. The tests
//! below fail if this module and that table disagree.

use std::fmt;

/// How a client proves who it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientLogin {
    /// It does not log in.
    None,
    /// SASL with the mechanism PLAIN.
    Plain,
    /// SASL with a mechanism of SCRAM.
    Scram,
    /// TLS with a certificate of the client.
    MutualTls,
}

impl fmt::Display for ClientLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::None => "no login",
            Self::Plain => "PLAIN",
            Self::Scram => "SCRAM",
            Self::MutualTls => "mTLS",
        };
        f.write_str(name)
    }
}

/// Whether a client can write, read in a group and commit with Kafka 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kafka4Support {
    /// It can do all three, unless it is set to an old version of the protocol.
    Served,
    /// At least one of them fails, although it works with Kafka 3.9.
    Refused {
        /// A clause, such as "librdkafka before 2.6.1 can't log in with SCRAM".
        reason: &'static str,
        /// A clause, such as "upgrade it to librdkafka 2.6.1".
        remedy: &'static str,
    },
    /// Its name and version don't show what will happen.
    NotMeasured,
}

/// The major, minor and patch number of a release.
type ReleaseNumber = [u32; 3];

/// A fault that librdkafka has until a release fixes it.
struct LibrdkafkaFault {
    fixed_in: ReleaseNumber,
    /// The login method that the fault affects; `None` if it affects all.
    login: Option<ClientLogin>,
    reason: &'static str,
    remedy: &'static str,
}

/// Only the first fault that applies is reported. So the one with the later fix comes first, because that upgrade fixes
/// both.
const LIBRDKAFKA_FAULTS: [LibrdkafkaFault; 2] = [
    // It repeats its own nonce in the last message of the login (confluentinc/librdkafka#4895).
    LibrdkafkaFault {
        fixed_in: [2, 6, 1],
        login: Some(ClientLogin::Scram),
        reason: "librdkafka before 2.6.1 can't log in with SCRAM",
        remedy: "upgrade it to librdkafka 2.6.1",
    },
    // It asks with ListOffsets 0, which KIP-896 has removed. The table has 1.7.0 and 1.8.2; the change is in 1.8.0
    // (confluentinc/librdkafka#3423).
    LibrdkafkaFault {
        fixed_in: [1, 8, 0],
        login: None,
        reason: "librdkafka before 1.8.0 can write, but its consumers can't find the start or the end of a partition",
        remedy: "upgrade it to librdkafka 1.8.0, or to 2.6.1 if it may use SCRAM",
    },
];

/// The software names of clients that report librdkafka's version as their own. kcat and the bindings for Rust, Ruby
/// and node-rdkafka report the name `librdkafka`.
const NAMES_OF_LIBRDKAFKA: [&str; 3] = ["librdkafka", "confluent-kafka-go", "confluent-kafka-dotnet"];

/// The other libraries that send a name, each with the oldest release that the table shows to be served.
///
/// sarama is missing on purpose. Its `Config.Version` decides which requests it sends, and its older releases report the
/// application's version in place of their own.
const OLDEST_SERVED: [(&str, ReleaseNumber); 3] =
    [("apache-kafka-java", [0, 11, 0]), ("kafka-python", [2, 0, 1]), ("kgo", [1, 10, 4])];

/// Judges a client by its `clientSoftwareName` and `clientSoftwareVersion`, as a broker reports them. A release that was
/// not measured itself is judged like the measured ones around it, or like the newest.
pub fn predict_kafka_4_support(software_name: &str, software_version: &str, login: ClientLogin) -> Kafka4Support {
    if let Some(release) = find_librdkafka_release(software_name, software_version) {
        for fault in &LIBRDKAFKA_FAULTS {
            if release < fault.fixed_in && fault.login.is_none_or(|affected| affected == login) {
                return Kafka4Support::Refused { reason: fault.reason, remedy: fault.remedy };
            }
        }
        return Kafka4Support::Served;
    }
    for (name, oldest) in OLDEST_SERVED {
        if name == software_name && parse_release(software_version).is_some_and(|release| release >= oldest) {
            return Kafka4Support::Served;
        }
    }
    Kafka4Support::NotMeasured
}

/// The release of librdkafka inside a client. Bindings that have a version of their own add the library's, as in
/// `1.7.0-rdkafka-2.0.2` and `v2.4.0-rdkafka-ruby-v0.15.0-librdkafka-v2.3.0`.
fn find_librdkafka_release(software_name: &str, software_version: &str) -> Option<ReleaseNumber> {
    if let Some((_, version)) = software_version.rsplit_once("rdkafka-") {
        return parse_release(version);
    }
    if NAMES_OF_LIBRDKAFKA.contains(&software_name) {
        return parse_release(software_version);
    }
    None
}

/// Reads the numbers at the start of a version such as `2.6.1`, `v1.22.3` or `2.3.0-RC3`.
fn parse_release(version: &str) -> Option<ReleaseNumber> {
    let mut numbers = version.trim_start_matches('v').split(['.', '-']).map(|number| number.parse().ok());
    Some([numbers.next()??, numbers.next()??, numbers.next()??])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One client with one login.
    #[derive(Debug)]
    struct Measurement {
        client: &'static str,
        release: &'static str,
        /// The name and the version that it has sent.
        software: Option<(&'static str, &'static str)>,
        login: ClientLogin,
        is_served_by_4: bool,
    }

    impl Measurement {
        fn predict(&self) -> Kafka4Support {
            let (name, version) = self.software.unwrap_or(("unknown", "unknown"));
            predict_kafka_4_support(name, version, self.login)
        }
    }

    /// All that Kafka 3.9 serves. The others can't be in use.
    fn read_measurements() -> Vec<Measurement> {
        let logins = [
            ("none", ClientLogin::None),
            ("plain", ClientLogin::Plain),
            ("scram", ClientLogin::Scram),
            ("mtls", ClientLogin::MutualTls),
        ];
        let mut measurements = Vec::new();
        for line in include_str!("../testdata/client-releases.tsv").lines().skip(1) {
            let cells: [&str; 8] = Vec::from_iter(line.split('\t')).try_into().unwrap();
            let [client, release, _, _, _, software, served_by_3_9, served_by_4] = cells;
            for (word, login) in logins {
                if served_by_3_9.contains(word) {
                    let software = software.split_once(' ');
                    let is_served_by_4 = served_by_4.contains(word);
                    measurements.push(Measurement { client, release, software, login, is_served_by_4 });
                }
            }
        }
        measurements
    }

    #[test]
    fn each_client_that_names_itself_is_predicted_as_measured() {
        for measured in read_measurements() {
            let can_be_judged = measured.software.is_some_and(|(name, _)| name != "sarama");
            match measured.predict() {
                Kafka4Support::Served => assert!(can_be_judged && measured.is_served_by_4, "{measured:?}"),
                Kafka4Support::Refused { .. } => assert!(can_be_judged && !measured.is_served_by_4, "{measured:?}"),
                Kafka4Support::NotMeasured => assert!(!can_be_judged, "{measured:?}"),
            }
        }
    }

    #[test]
    fn sarama_is_served_or_refused_under_the_same_name_and_version() {
        let measurements = read_measurements();
        let sarama = Vec::from_iter(
            measurements
                .iter()
                .filter(|measurement| measurement.software.is_some_and(|software| software.0 == "sarama")),
        );
        let has_refused_twin = |served: &Measurement| {
            sarama.iter().any(|measurement| {
                measurement.software == served.software
                    && measurement.login == served.login
                    && !measurement.is_served_by_4
            })
        };
        assert!(sarama.iter().any(|measurement| measurement.is_served_by_4 && has_refused_twin(measurement)));
    }

    #[test]
    fn each_fault_has_a_client_that_3_9_serves_and_4_refuses() {
        let measurements = read_measurements();
        for LibrdkafkaFault { reason, remedy, .. } in LIBRDKAFKA_FAULTS {
            let refusal = Kafka4Support::Refused { reason, remedy };
            assert!(
                measurements.iter().any(|measurement| !measurement.is_served_by_4 && measurement.predict() == refusal),
                "{reason}"
            );
        }
    }

    #[test]
    fn the_oldest_served_release_of_each_library_was_measured() {
        let measurements = read_measurements();
        for (name, oldest) in OLDEST_SERVED {
            let named = measurements
                .iter()
                .find(|measurement| measurement.software.is_some_and(|software| software.0 == name))
                .unwrap();
            let is_oldest = |measurement: &&Measurement| {
                measurement.client == named.client && parse_release(measurement.release) == Some(oldest)
            };
            assert_eq!(
                measurements.iter().filter(is_oldest).filter(|measurement| measurement.is_served_by_4).count(),
                4,
                "{name}"
            );
        }
    }

    #[test]
    fn a_binding_is_judged_by_the_librdkafka_inside() {
        for (name, version, is_refused) in [
            ("librdkafka", "2.5.3", true),
            ("librdkafka", "2.3.0-RC3-dirty", true),
            ("librdkafka", "2.10.0", false),
            ("librdkafka", "3.0.0", false),
            ("confluent-kafka-python", "2.8.0-rdkafka-2.3.0", true),
            ("confluent-kafka-python", "2.3.0-rdkafka-2.8.0", false),
            ("confluent-kafka-dotnet", "2.6.0", true),
            ("confluent-kafka-dotnet", "2.6.1", false),
            ("confluent-kafka-javascript", "0.4.0-librdkafka-2.6.0", true),
            ("confluent-kafka-javascript", "1.0.0-librdkafka-2.6.1", false),
            ("karafka", "v2.4.0-rdkafka-ruby-v0.15.0-librdkafka-v2.3.0", true),
            ("karafka", "v2.5.0-rdkafka-ruby-v0.19.0-librdkafka-v2.8.0", false),
        ] {
            let support = predict_kafka_4_support(name, version, ClientLogin::Scram);
            assert_eq!(matches!(support, Kafka4Support::Refused { .. }), is_refused, "{name} {version}");
            assert_eq!(support == Kafka4Support::Served, !is_refused, "{name} {version}");
        }
    }

    #[test]
    fn what_can_not_be_recognized_is_not_called_served() {
        for (name, version) in [
            ("unknown", "unknown"),
            ("librdkafka", "unknown"),
            ("librdkafka", "2.6"),
            ("librdkafka", "99999999999.0.0"),
            ("confluent-kafka-python", "2.8.0"),
            ("ClickHouse", "24.3.1"),
            ("kgo", "v1.0.0"),
            ("", ""),
        ] {
            let support = predict_kafka_4_support(name, version, ClientLogin::Scram);
            assert_eq!(support, Kafka4Support::NotMeasured, "{name} {version}");
        }
    }
}
