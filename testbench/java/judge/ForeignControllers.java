package judge;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.io.Writer;
import java.lang.reflect.Field;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import kafka.server.KRaftQuorumImplementation;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import kafka.server.QuorumTestHarness;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.metadata.storage.Formatter;
import org.junit.jupiter.api.TestInfo;

/** The tested controllers: processes that are only known by their addresses. There is one, unless the leader is disturbed. */
public final class ForeignControllers {
    private static final int COUNT = Integer.getInteger("judge.controllers", 1);
    private static final String CERTIFICATE = System.getProperty("judge.certificate");
    private static final String STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    private static final Pattern SCRAM = Pattern.compile("(SCRAM-SHA-\\d+)=\\[name=([^,]+),password=(.*)]");
    private static final Pattern LEADER = Pattern.compile("\"leader\":(\\d+)");
    private static final long ELECTION_MAX_MS = 60_000, POLL_MS = 200;

    private static volatile ForeignControllers running;

    /** The id of the first controller, which tests consider the only one. */
    final int nodeId;
    final int port;
    final List<KafkaBroker> brokers = new CopyOnWriteArrayList<>();
    private final Map<Integer, Integer> ports = new TreeMap<>();
    private final List<ControllerProcess> members = new ArrayList<>();
    private final Path folder;
    private boolean isStopped;

    /** Whether our controllers are tested; otherwise Kafka's own stay. */
    static boolean isWanted() {
        return ControllerProcess.PROGRAM != null;
    }

    /** The controllers of the current test. */
    static ForeignControllers running() {
        return running;
    }

    /** Replaces {@code QuorumTestHarness.newKRaftQuorum}. */
    public static Object start(Object of, Properties more) {
        try {
            QuorumTestHarness harness = (QuorumTestHarness) of;
            TestInfo test = (TestInfo) field(QuorumTestHarness.class, "testInfo").get(harness);
            Properties properties = new Properties();
            for (Properties some : List.of(harness.kraftControllerConfigs(test).iterator().next(), more)) {
                // Some tests use classes and numbers where a configuration file has their names.
                some.forEach((key, value) -> properties.setProperty(key.toString(), value instanceof Class<?> type ? type.getName() : value.toString()));
            }
            // The harness gives the same value to Kafka's controllers.
            properties.setProperty("log.segment.delete.delay.ms", "1000");
            return new ForeignControllers(properties).quorum(harness, properties);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        } catch (ReflectiveOperationException error) {
            throw new IllegalStateException(error);
        }
    }

    private ForeignControllers(Properties properties) throws IOException {
        nodeId = Integer.parseInt(properties.getProperty("node.id", "1000"));
        folder = Files.createTempDirectory("judged-");
        for (int member = 0; member < COUNT; member++) ports.put(nodeId + member, freePort());
        port = ports.get(nodeId);
    }

    static int freePort() throws IOException {
        try (ServerSocket free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return free.getLocalPort();
        }
    }

    private KRaftQuorumImplementation quorum(QuorumTestHarness harness, Properties properties)
            throws IOException, ReflectiveOperationException {
        String clusterId = Uuid.randomUuid().toString();
        launch(properties, clusterId, harness.metadataVersion().toString());
        addUsers(harness);
        running = this;
        Map<Integer, InetSocketAddress> addresses = new TreeMap<>();
        ports.forEach((id, port) -> addresses.put(id, new InetSocketAddress("localhost", port)));
        var controller = new StandIn(this, properties).server();
        return new KRaftQuorumImplementation(controller, harness.faultHandlerFactory(), folder.toFile(), CompletableFuture.completedFuture(addresses),
                clusterId, harness, harness.faultHandler()) {
            @Override public KafkaBroker createBroker(KafkaConfig config, Time time, boolean startup, scala.Option<String> prefix) {
                KafkaBroker broker = super.createBroker(Login.ofBroker(config), time, startup, prefix);
                brokers.add(broker);
                return broker;
            }

            @Override public void shutdown() {
                stop();
            }
        };
    }

    private void launch(Properties given, String clusterId, String metadataVersion) throws IOException {
        Properties properties = new Properties();
        properties.putAll(given);
        if (!properties.getProperty("authorizer.class.name", "").isEmpty()) {
            // Kafka's tests have their own authorizers and principals, in Java, for brokers. Here brokers are anonymous
            // or authenticate.
            properties.setProperty("authorizer.class.name", STANDARD_AUTHORIZER);
            properties.merge("super.users", Login.isWanted() ? "User:admin" : "User:ANONYMOUS", (known, more) -> known + ";" + more);
        }
        // Some tests wait 15 s for a silent broker to be fenced, and the broker's session starts again with each new
        // leader.
        if (COUNT > 1) properties.setProperty("broker.session.timeout.ms", "5000");
        // The brokers are those of 3.9, and many tests have segments that Kafka 4 refuses.
        properties.setProperty("zk2kraft.target.release", "3.9");
        Login.addTo(properties);
        // Some tests give the controller their brokers' settings.
        properties.keySet().removeIf(key -> key.toString().matches("broker\\.id|process\\.roles|metadata\\.log\\.dir|controller\\.listener\\.names|zookeeper\\..*"));
        properties.setProperty("controller.quorum.voters", voters(ports));
        if (CERTIFICATE != null) {
            properties.setProperty("listener.name.controller.ssl.keystore.type", "PEM");
            properties.setProperty("listener.name.controller.ssl.keystore.location", CERTIFICATE);
        }
        Map<Integer, Integer> among = new TreeMap<>();
        for (int id : ports.keySet()) among.put(id, freePort());
        for (int id : ports.keySet()) {
            properties.putAll(Map.of("node.id", "" + id, "log.dirs", directory(id), "listeners", "CONTROLLER://127.0.0.1:" + ports.get(id)));
            if (COUNT > 1) properties.setProperty("zk2kraft.quorum.voters", voters(among));
            Path file = folder.resolve(id + ".properties");
            try (Writer writer = Files.newBufferedWriter(file)) {
                properties.store(writer, null);
            }
            List<String> arguments = List.of("kraft-controller", file.toString(), "--json", "--cluster-id", clusterId, "--metadata-version", metadataVersion);
            ControllerProcess member = new ControllerProcess(id, arguments, folder.resolve(id + ".log"));
            members.add(member);
            member.start();
        }
        for (ControllerProcess member : members) member.awaitReady();
    }

    private static String voters(Map<Integer, Integer> ports) {
        return ports.entrySet().stream().map(one -> one.getKey() + "@127.0.0.1:" + one.getValue()).collect(Collectors.joining(","));
    }

    private String directory(int id) {
        return folder.resolve("" + id).toString();
    }

    /** Creates the users that {@code kafka-storage.sh format --add-scram} would have written. */
    private void addUsers(QuorumTestHarness harness) throws IOException, ReflectiveOperationException {
        Formatter formatter = new Formatter();
        harness.addFormatterSettings(formatter);
        for (Object one : (Collection<?>) field(Formatter.class, "scramArguments").get(formatter)) {
            Matcher user = SCRAM.matcher((String) one);
            if (!user.matches()) throw new IOException("a user that can't be parsed");
            String controllers = COUNT > 1 ? folder.toString() : directory(nodeId);
            ControllerProcess.run("add-user", controllers, user.group(1), user.group(2), user.group(3));
        }
    }

    /** The controller that says that it leads. One that is {@code disturbed} is not asked, because it would not answer. */
    private Optional<ControllerProcess> leader(ControllerProcess disturbed) {
        return members.stream().filter(member -> member != disturbed && leads(member)).findFirst();
    }

    private boolean leads(ControllerProcess member) {
        try {
            Matcher found = LEADER.matcher(ControllerProcess.ask(directory(member.nodeId), "{\"v\":1,\"ask\":\"health\"}"));
            return found.find() && Integer.parseInt(found.group(1)) == member.nodeId;
        } catch (IOException isStarting) {
            return false;
        }
    }

    /** Kills and restarts the leader, or suspends it until another leads; false if there is no leader. */
    synchronized boolean disturb(String way) throws IOException, InterruptedException {
        Optional<ControllerProcess> found = isStopped ? Optional.empty() : leader(null);
        if (found.isEmpty()) return false;
        ControllerProcess leader = found.get();
        if (way.equals("kill")) {
            leader.kill();
        } else {
            leader.signal("STOP");
        }
        long until = System.currentTimeMillis() + ELECTION_MAX_MS;
        while (leader(leader).isEmpty() && System.currentTimeMillis() < until) Thread.sleep(POLL_MS);
        if (way.equals("kill")) {
            leader.start();
        } else {
            leader.signal("CONT");
        }
        return true;
    }

    synchronized void stop() {
        if (isStopped) return;
        isStopped = true;
        running = null;
        members.forEach(ControllerProcess::stop);
        delete(folder);
    }

    static void delete(Path folder) {
        try (var all = Files.walk(folder)) {
            all.sorted(Comparator.reverseOrder()).forEach(path -> path.toFile().delete());
        } catch (IOException error) {
            // The operating system cleans up temporary folders.
        }
    }

    private static Field field(Class<?> of, String name) throws ReflectiveOperationException {
        Field field = of.getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }
}
