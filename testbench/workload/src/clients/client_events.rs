//! Parses the lines of a client's output.
//!
//! Kafka's `VerifiableProducer` and `VerifiableConsumer` have the type of an event in `name`;
//! `TransactionalMessageCopier` has a `stage` instead.

use serde::Deserialize;

use super::message::{MessageValue, PlacedMessage};

/// The event in a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ClientEvent {
    /// A message was stored, at this position.
    Acknowledged(PlacedMessage),
    /// The producer gave up a message.
    NotSent {
        value: MessageValue,
        why: String,
    },
    /// A message was read.
    Read(PlacedMessage),
    /// A consumer has committed its position.
    Committed,
    NotCommitted(String),
    /// A consumer was assigned partitions.
    Assigned,
    /// The number of messages in committed transactions since the copier was started.
    Copied(u64),
    /// An event that is not needed.
    Unremarkable,
    /// A line that our clients should not print.
    Strange,
}

/// The fields of all kinds of events. Each event has some of them.
#[derive(Deserialize)]
struct EventLine {
    name: Option<String>,
    value: Option<String>,
    partition: Option<u32>,
    offset: Option<u64>,
    exception: Option<String>,
    message: Option<String>,
    success: Option<bool>,
    error: Option<String>,
    stage: Option<String>,
    #[serde(rename = "totalProcessed")]
    total_processed: Option<u64>,
}

impl EventLine {
    fn message(&self) -> Option<PlacedMessage> {
        Some(PlacedMessage { partition: self.partition?, offset: self.offset?, value: self.value()? })
    }

    fn value(&self) -> Option<MessageValue> {
        MessageValue::parse(self.value.as_deref()?)
    }

    fn parse_event(mut self) -> Option<ClientEvent> {
        let Some(name) = self.name.take() else {
            self.stage.as_ref()?;
            return self.total_processed.map(ClientEvent::Copied);
        };
        Some(match name.as_str() {
            "producer_send_success" => ClientEvent::Acknowledged(self.message()?),
            "producer_send_error" => {
                let value = self.value()?;
                let class = self.exception.unwrap_or_default();
                // "class org.apache.kafka.common.errors.TimeoutException"
                let class = class.rsplit('.').next().unwrap_or_default();
                ClientEvent::NotSent { value, why: format!("{class}: {}", self.message.unwrap_or_default()) }
            }
            "record_data" => ClientEvent::Read(self.message()?),
            "offsets_committed" if self.success? => ClientEvent::Committed,
            "offsets_committed" => ClientEvent::NotCommitted(self.error.unwrap_or_default()),
            "partitions_assigned" => ClientEvent::Assigned,
            _ => ClientEvent::Unremarkable,
        })
    }
}

pub(crate) fn to_event(line: &str) -> ClientEvent {
    serde_json::from_str::<EventLine>(line).ok().and_then(EventLine::parse_event).unwrap_or(ClientEvent::Strange)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_what_it_says() {
        let message = PlacedMessage { partition: 3, offset: 12, value: MessageValue::new(0, 7).unwrap() };
        let rows = [
            (
                r#"{"timestamp":1,"name":"producer_send_success","key":"7","value":"0.7","partition":3,"topic":"t","offset":12}"#,
                ClientEvent::Acknowledged(message),
            ),
            (
                r#"{"timestamp":1,"name":"producer_send_error","exception":"class org.apache.kafka.common.errors.TimeoutException","message":"it took long","key":null,"value":"0.7","topic":"t"}"#,
                ClientEvent::NotSent { value: message.value, why: "TimeoutException: it took long".to_owned() },
            ),
            (
                r#"{"timestamp":1,"name":"record_data","key":"7","value":"0.7","topic":"t","partition":3,"offset":12}"#,
                ClientEvent::Read(message),
            ),
            (
                r#"{"timestamp":1,"name":"offsets_committed","offsets":[{"topic":"t","partition":3,"offset":13}],"success":true}"#,
                ClientEvent::Committed,
            ),
            (
                r#"{"timestamp":1,"name":"offsets_committed","offsets":[],"error":"rebalancing","success":false}"#,
                ClientEvent::NotCommitted("rebalancing".to_owned()),
            ),
            (
                r#"{"timestamp":1,"name":"partitions_assigned","partitions":[{"topic":"t","partition":3}]}"#,
                ClientEvent::Assigned,
            ),
            (
                r#"{"timestamp":1,"name":"records_consumed","count":1,"partitions":[{"topic":"t","partition":3,"count":1,"minOffset":12,"maxOffset":12}]}"#,
                ClientEvent::Unremarkable,
            ),
            (
                r#"{"timestamp":1,"name":"tool_data","sent":5,"acked":5,"target_throughput":1,"avg_throughput":0.9}"#,
                ClientEvent::Unremarkable,
            ),
            (
                r#"{"transactionalId":"x","stage":"ProcessLoop","time":"2024/01/01","totalProcessed":40,"consumed":40,"remaining":60}"#,
                ClientEvent::Copied(40),
            ),
            (r#"{"name":"record_data","value":"seven","partition":3,"offset":12}"#, ClientEvent::Strange),
            (r#"{"name":"producer_send_success","value":"0.7","partition":-1,"offset":-1}"#, ClientEvent::Strange),
            ("Exception in thread main", ClientEvent::Strange),
            ("{}", ClientEvent::Strange),
            ("", ClientEvent::Strange),
        ];
        for (line, expected) in rows {
            assert_eq!(to_event(line), expected, "{line}");
        }
    }
}
