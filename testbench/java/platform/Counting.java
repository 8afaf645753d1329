package platform;

import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.Stores;

/** Counts the messages of `events` exactly once, and writes each to `counted` whenever its count rises: BOOTSTRAP. */
public final class Counting {
    public static void main(String[] arguments) {
        var settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("application.id", "counting");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("commit.interval.ms", "500");
        settings.put("replication.factor", "2");
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("state.dir", "streams");
        var bytes = Serdes.ByteArray();
        var builder = new StreamsBuilder();
        builder.stream("events", Consumed.with(bytes, bytes))
            .groupBy((key, value) -> value, Grouped.with(bytes, bytes))
            .count(Materialized.<byte[], Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(bytes))
            .toStream()
            .mapValues((key, count) -> key)
            .to("counted", Produced.with(bytes, bytes));
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((now, before) -> System.out.println("state " + now));
        streams.start();
    }
}
