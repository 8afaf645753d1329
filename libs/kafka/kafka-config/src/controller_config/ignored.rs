//! Settings of Kafka's controllers that have no effect on ours.

/// The reason for settings that only a Java program can follow.
const JAVA: &str = "they can't load Java classes";

/// Settings that Kafka's controllers use, but ours don't.
const IGNORED_KEYS: [(&str, &str); 7] = [
    ("alter.config.policy.class.name", JAVA),
    ("client.quota.callback.class", JAVA),
    ("connections.max.idle.ms", "idle connections are closed after ten minutes"),
    ("connections.max.reauth.ms", "a login with a password lasts until the connection ends"),
    ("create.topic.policy.class.name", JAVA),
    ("max.connection.creation.rate", "the rate of new connections is not limited"),
    ("max.connections.per.ip.overrides", "to keep hosts out, use zk2kraft.brokers.max.connections.per.ip.overrides"),
];

/// The settings in a file that have no effect on our controllers, each with the reason.
pub fn find_ignored_settings<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Vec<(&'static str, &'static str)> {
    IGNORED_KEYS.into_iter().filter(|(key, _)| get(key).is_some_and(|value| !value.trim().is_empty())).collect()
}
