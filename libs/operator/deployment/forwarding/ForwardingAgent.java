package zk2kraft;

import java.io.InputStream;
import java.lang.instrument.Instrumentation;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Properties;

/**
 * The entrance to the agent for a running broker in ZooKeeper mode. docs/guides/forwarding-agent.md says what it changes, and why.
 *
 * <p>Each order is a folder with a file `order`, and is answered in the file `answer`. The first line of that is `ok`, or else the reason
 * for a refusal. No failure here ends the broker.
 */
public final class ForwardingAgent {
    /** Apache Kafka's releases with ZooKeeper mode and with envelopes. A vendor's build has a suffix. */
    private static final String KNOWN_RELEASES = "(2\\.8|3\\.[0-9])\\.[0-9]+";

    /** Null until Kafka's classes have been verified. That is done once, because the jar is deleted after each order. */
    private static KafkaPatch patch;

    /** Verifies Kafka's classes in a process of its own, without touching the broker. */
    public static void main(String[] none) {
        try {
            verify();
            System.out.println("ok");
        } catch (Exception | LinkageError failure) {
            System.out.println(describe(failure));
        }
    }

    public static synchronized void agentmain(String folder, Instrumentation jvm) throws Exception {
        List<String> answer = new ArrayList<>(Collections.singleton("ok"));
        try {
            obey(read(Files.newInputStream(Paths.get(folder, "order"))), jvm, answer);
        } catch (Exception | LinkageError | InternalError failure) {
            answer = Collections.singletonList(describe(failure));
        }
        Files.write(Paths.get(folder, "answer"), answer);
    }

    /** A key that the order lacks leaves that part of the agent as it is. An empty value switches it off. */
    private static void obey(Properties order, Instrumentation jvm, List<String> answer) throws Exception {
        String controllers = order.getProperty("controllers");
        String census = order.getProperty("census");
        if (!isOff(controllers) || !isOff(census)) {
            patch = patch == null ? verify() : patch;
            patch.apply(jvm);
        } else if (patch == null) {
            return;
        }

        if (controllers != null) {
            Forwarder.switchTo(Integer.parseInt(order.getProperty("broker")), controllers);
        }
        if (census != null) {
            ClientCensus.switchTo(!isOff(census), answer);
        }
        if (!Forwarder.isOn() && !ClientCensus.isOn()) {
            patch.revert();
        }
    }

    private static KafkaPatch verify() throws Exception {
        InputStream file = ClassLoader.getSystemResourceAsStream("kafka/kafka-version.properties");
        String release = file == null ? "that is not on the class path" : read(file).getProperty("version");
        if (!release.matches(KNOWN_RELEASES)) {
            throw new IllegalStateException("it knows Apache Kafka 2.8 to 3.9, and not a release " + release);
        }
        if (ClassLoader.getSystemResource("javassist/ClassPool.class") == null) {
            throw new IllegalStateException("the broker lacks the Javassist library that comes with Apache Kafka");
        }
        return KafkaPatch.verify();
    }

    private static boolean isOff(String value) {
        return value == null || value.isEmpty();
    }

    private static Properties read(InputStream source) throws Exception {
        try (InputStream file = source) {
            Properties properties = new Properties();
            properties.load(file);
            return properties;
        }
    }

    private static String describe(Throwable failure) {
        return failure instanceof IllegalStateException ? failure.getMessage() : "the broker's build is unknown: " + failure;
    }
}
