package judge;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Collectors;
import kafka.controller.ControllerContext;
import kafka.controller.KafkaController;
import kafka.server.KafkaBroker;
import kafka.server.KafkaServer;
import kafka.zk.KafkaZkClient;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.test.TestUtils;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Attaches the forwarding agent to the brokers of a test in ZooKeeper mode, and has our controller take them over.
 * That happens once the harness has started all its brokers, or after the first broker that a test starts itself.
 */
public final class Takeover {
    private static final int NODE_ID = 3000;
    private static final String TAKE_OVER = "{\"v\":1,\"ask\":\"take-over\",\"order\":{\"within-seconds\":60,\"without\":[]}}";

    /** The brokers that the current test has started. */
    private static final List<KafkaServer> BROKERS = new ArrayList<>();
    private static boolean isHarnessStarting, hasBeenRefused;
    private static Takeover current;

    private final Path folder = Files.createTempDirectory("judged-");
    private final ControllerProcess controller;

    public static synchronized void harnessStarts() {
        isHarnessStarting = true;
    }

    public static synchronized void harnessHasStarted() {
        isHarnessStarting = false;
        takeOverIfDue();
    }

    public static synchronized void brokerHasStarted(Object broker) {
        BROKERS.add((KafkaServer) broker);
        takeOverIfDue();
    }

    private static void takeOverIfDue() {
        if (isHarnessStarting || current != null || BROKERS.isEmpty() || !ForeignControllers.isWanted()) return;
        try {
            current = new Takeover(BROKERS.get(0));
            current.controller.awaitChecks();
            Agent.order(current.folder, BROKERS.get(0).config().brokerId(), "" + NODE_ID);
            ControllerProcess.ask(current.dataDirectory(), TAKE_OVER);
            Agent.requireForwarding(current.dataDirectory());
        } catch (IOException | GeneralSecurityException | RuntimeException error) {
            hasBeenRefused = true;
            // The test may not have a reference to them yet, and their threads would fail the next test.
            BROKERS.forEach(KafkaServer::shutdown);
            throw new IllegalStateException("the brokers were not taken over", error);
        }
    }

    /** Whether the brokers of any test so far were not taken over. */
    static synchronized boolean hasBeenRefused() {
        return hasBeenRefused;
    }

    /** Ends the controller of a test, and returns whether the test has started a broker. */
    static synchronized boolean end(boolean showsLog) {
        boolean hadBrokers = !BROKERS.isEmpty();
        if (current != null) Agent.order(current.folder, BROKERS.get(0).config().brokerId(), "");
        BROKERS.clear();
        isHarnessStarting = false;
        if (current == null) return hadBrokers;
        try {
            current.controller.kill();
            if (showsLog) System.err.println(current.controller.readLog());
            ForeignControllers.delete(current.folder);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        } finally {
            current = null;
        }
        return true;
    }

    private Takeover(KafkaServer broker) throws IOException, GeneralSecurityException {
        TakeoverSettings settings = new TakeoverSettings(broker.config(), NODE_ID, dataDirectory(), folder);
        controller = new ControllerProcess(NODE_ID, List.of("controller", "run", settings.controllerFile), folder.resolve("controller.log"));
        controller.start();
    }

    private String dataDirectory() {
        return folder.resolve("controller").toString();
    }

    private static KafkaServer findRunningBroker() {
        return BROKERS.stream().filter(StandIn::isRunning).findFirst().orElseThrow();
    }

    /** Replaces {@code TestUtils.waitUntilBrokerMetadataIsPropagated}, because brokers count the controller as one of them. */
    public static void awaitEachOther(scala.collection.Seq<KafkaBroker> given, long timeoutMs) throws InterruptedException {
        List<KafkaBroker> brokers = CollectionConverters.asJava(given);
        Set<Integer> expected = brokers.stream().map(broker -> broker.config().brokerId()).collect(Collectors.toSet());
        Function<KafkaBroker, Set<Integer>> known = broker -> CollectionConverters.asJavaCollection(broker.metadataCache().getAliveBrokers())
            .stream().map(it -> it.id).filter(id -> id != NODE_ID).collect(Collectors.toSet());
        TestUtils.waitForCondition(() -> brokers.stream().map(known).allMatch(expected::equals), timeoutMs, "the brokers don't know each other");
    }

    /** Replaces {@code BaseRequestTest.controllerSocketServer}: each broker tells its clients that it is the controller. Null before the takeover. */
    public static synchronized Object controllerSockets() {
        if (current == null) return null;
        return findRunningBroker().socketServer();
    }

    /** Replaces {@code KafkaServerTestHarness.getController}, of which the harness asks topic ids; null before the takeover. */
    public static synchronized Object controllerBroker() {
        if (current == null) return null;
        KafkaZkClient zooKeeper = findRunningBroker().zkClient();
        var ids = new scala.collection.mutable.HashMap<String, Uuid>();
        var names = new scala.collection.mutable.HashMap<Uuid, String>();
        CollectionConverters.asJava(zooKeeper.getTopicIdsForTopics(zooKeeper.getAllTopicsInCluster(false))).forEach((name, id) -> {
            ids.put(name, id);
            names.put(id, name);
        });
        Object context = StandIn.mock(ControllerContext.class, Map.of("topicIds", call -> ids, "topicNames", call -> names));
        Object controller = StandIn.mock(KafkaController.class, Map.of("controllerContext", call -> context));
        return StandIn.mock(KafkaServer.class, Map.of("kafkaController", call -> controller));
    }
}
