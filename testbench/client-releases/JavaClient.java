import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/** Uses brokers as README.md describes, with any release of Kafka's own client. */
public class JavaClient {
    static final String TOPIC = "releases";
    static final int WITHIN_SECONDS = 60;

    static Properties configure(String group, String login, String address) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", address);
        settings.put("group.id", group);
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        for (String part : List.of("key", "value")) {
            settings.put(part + ".serializer", "org.apache.kafka.common.serialization.StringSerializer");
            settings.put(part + ".deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        }
        if (login.equals("mtls")) {
            settings.put("security.protocol", "SSL");
            for (String store : List.of("keystore", "truststore")) {
                settings.put("ssl." + store + ".type", "PKCS12");
                settings.put("ssl." + store + ".location", "store.p12");
                settings.put("ssl." + store + ".password", "client-secret");
            }
        } else if (!login.equals("none")) {
            boolean isPlain = login.equals("plain");
            String module = "org.apache.kafka.common.security." + (isPlain ? "plain.PlainLoginModule" : "scram.ScramLoginModule");
            settings.put("security.protocol", "SASL_PLAINTEXT");
            settings.put("sasl.mechanism", isPlain ? "PLAIN" : "SCRAM-SHA-512");
            settings.put("sasl.jaas.config", module + " required username=\"client\" password=\"client-secret\";");
        }
        return settings;
    }

    /** No form of `poll` exists in all releases. */
    static Object poll(KafkaConsumer<String, String> consumer) throws Exception {
        try {
            return KafkaConsumer.class.getMethod("poll", Duration.class).invoke(consumer, Duration.ofSeconds(1));
        } catch (NoSuchMethodException missing) {
            return KafkaConsumer.class.getMethod("poll", long.class).invoke(consumer, 1000L);
        }
    }

    /** Old releases can't set up two logins at the same time. */
    static synchronized KafkaProducer<String, String> createProducer(Properties settings) {
        return new KafkaProducer<>(settings);
    }

    static synchronized KafkaConsumer<String, String> createConsumer(Properties settings) {
        return new KafkaConsumer<>(settings);
    }

    static String use(String group, String login, String address) throws Exception {
        Properties settings = configure(group, login, address);
        createProducer(settings).send(new ProducerRecord<>(TOPIC, group)).get();
        KafkaConsumer<String, String> consumer = createConsumer(settings);
        consumer.subscribe(List.of(TOPIC));
        while (true) {
            for (Object record : (Iterable<?>) poll(consumer)) {
                if (group.equals(((ConsumerRecord<?, ?>) record).value())) {
                    consumer.commitSync();
                    return "ok";
                }
            }
        }
    }

    static void report(String[] attempt) {
        FutureTask<String> result = new FutureTask<>(() -> use(attempt[0], attempt[1], attempt[2]));
        new Thread(result).start();
        try {
            System.out.println(attempt[0] + " " + result.get(WITHIN_SECONDS, TimeUnit.SECONDS));
        } catch (Exception error) {
            Throwable cause = error;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            System.out.println(attempt[0] + " " + cause.toString().replaceAll("\\s+", " "));
        }
    }

    public static void main(String[] attempts) throws Exception {
        for (String attempt : attempts) {
            new Thread(() -> report(attempt.split(","))).start();
        }
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }
}
