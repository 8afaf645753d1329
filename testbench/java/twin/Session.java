package twin;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ApiException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The clients of one call. They are new, so that no answer depends on what an earlier call has cached. */
final class Session implements AutoCloseable {
    private final Map<String, Object> settings = new HashMap<>();
    private final int timeoutMs;
    private final List<Runnable> closers = new ArrayList<>();
    private Admin admin;

    Session(JsonNode call) {
        timeoutMs = call.get("timeout_ms").asInt();
        settings.put("bootstrap.servers", call.get("bootstrap").asText());
        settings.put("request.timeout.ms", timeoutMs - 1000);
        settings.put("retry.backoff.ms", 50);
        settings.put("retry.backoff.max.ms", 250);
        settings.put("enable.metrics.push", false);
        settings.put("auto.include.jmx.reporter", false);
        if (call.hasNonNull("user")) {
            settings.put("security.protocol", "SASL_PLAINTEXT");
            settings.put("sasl.mechanism", "SCRAM-SHA-256");
            settings.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username="
                + call.get("user") + " password=" + call.get("password") + ";");
        }
    }

    /** Kafka's name of the error behind a failure. Its text is left out, because it differs between releases. */
    static String nameOf(Throwable failure) {
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            if (cause instanceof ApiException) {
                return Errors.forException(cause).name();
            }
        }
        return failure.toString();
    }

    static <T> List<T> listOf(JsonNode array, Function<JsonNode, T> item) {
        List<T> items = new ArrayList<>();
        array.forEach(it -> items.add(item.apply(it)));
        return items;
    }

    private Map<String, Object> with(Map<String, Object> some, Map<String, Object> more) {
        Map<String, Object> all = new HashMap<>(settings);
        all.putAll(some);
        all.putAll(more);
        return all;
    }

    Admin admin() {
        if (admin == null) {
            admin = Admin.create(with(Map.of("default.api.timeout.ms", timeoutMs), Map.of()));
            closers.add(() -> admin.close(Duration.ZERO));
        }
        return admin;
    }

    KafkaProducer<String, String> producer(Map<String, Object> more) {
        Map<String, Object> usual = Map.of("delivery.timeout.ms", timeoutMs, "max.block.ms", timeoutMs, "buffer.memory", 1 << 20);
        var producer = new KafkaProducer<>(with(usual, more), new StringSerializer(), new StringSerializer());
        closers.add(() -> producer.close(Duration.ZERO));
        return producer;
    }

    KafkaConsumer<String, String> consumer(Map<String, Object> more) {
        Map<String, Object> usual = Map.of("default.api.timeout.ms", timeoutMs, "isolation.level", "read_committed",
            "auto.offset.reset", "earliest", "enable.auto.commit", false, "allow.auto.create.topics", false, "fetch.max.wait.ms", 20);
        var consumer = new KafkaConsumer<>(with(usual, more), new StringDeserializer(), new StringDeserializer());
        closers.add(() -> consumer.close(Duration.ofSeconds(2)));
        return consumer;
    }

    /** Polls until the consumer has partitions, and is at the end of each. */
    List<ConsumerRecord<String, String>> readToTheEnd(KafkaConsumer<String, String> consumer) {
        List<ConsumerRecord<String, String>> read = new ArrayList<>();
        Map<TopicPartition, Long> ends = Map.of();
        long deadline = System.currentTimeMillis() + timeoutMs;
        while (ends.isEmpty() || ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue())) {
            if (System.currentTimeMillis() > deadline) {
                throw new TimeoutException();
            }
            consumer.poll(Duration.ofMillis(20)).forEach(read::add);
            ends = ends.isEmpty() ? consumer.endOffsets(consumer.assignment()) : ends;
        }
        return read;
    }

    @Override
    public void close() {
        closers.forEach(Runnable::run);
    }
}
