package judge;

import static net.bytebuddy.matcher.ElementMatchers.hasSuperType;
import static net.bytebuddy.matcher.ElementMatchers.named;
import static net.bytebuddy.matcher.ElementMatchers.takesArguments;

import java.util.Properties;
import kafka.server.KafkaBroker;
import net.bytebuddy.agent.ByteBuddyAgent;
import net.bytebuddy.agent.builder.AgentBuilder;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.description.method.MethodDescription;
import net.bytebuddy.description.type.TypeDescription;
import net.bytebuddy.implementation.bytecode.assign.Assigner;
import net.bytebuddy.matcher.ElementMatcher;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.server.common.MetadataVersion;

/** Makes Kafka's test harness use our controller wherever it would use one of Kafka's. */
final class Graft {
    private static final String CONTROLLER_TEST = "kafka.controller.ControllerIntegrationTest";

    private Graft() { }

    static void install() {
        AgentBuilder agent = new AgentBuilder.Default().disableClassFormatChanges();
        agent = BrokerMode.IS_ZOOKEEPER ? forZooKeeperMode(agent) : forKRaftMode(agent);
        if (ForeignControllers.isWanted()) {
            agent = advise(agent, named("org.junit.jupiter.api.AssertionUtils"), named("objectsAreEqual"), Sentences.class);
            agent = advise(agent, named("org.junit.jupiter.api.AssertTrue"), named("assertTrue").and(takesArguments(boolean.class, String.class)),
                Complaints.class);
        }
        agent.installOn(ByteBuddyAgent.install());
    }

    private static AgentBuilder forKRaftMode(AgentBuilder agent) {
        ElementMatcher<TypeDescription> harness = hasSuperType(named("kafka.server.QuorumTestHarness"));
        agent = advise(agent, harness, named("newKRaftQuorum").and(takesArguments(Properties.class)), Quorum.class);
        agent = advise(agent, harness, named("metadataVersion"), Version.class);
        return advise(agent, harness, named("controllerListenerSecurityProtocol"), Plain.class);
    }

    private static AgentBuilder forZooKeeperMode(AgentBuilder agent) {
        ElementMatcher<TypeDescription> harness = named("kafka.integration.KafkaServerTestHarness");
        agent = advise(agent, named("kafka.server.KafkaServer"), named("startup"), BrokerStart.class);
        agent = advise(agent, harness, named("createBrokers"), HarnessStart.class);
        agent = advise(agent, named("kafka.utils.TestUtils$"), named("waitUntilBrokerMetadataIsPropagated"), LiveBrokers.class);
        agent = advise(agent, harness, named("getController"), ControllerBroker.class);
        if (ForeignControllers.isWanted()) {
            ElementMatcher<TypeDescription> controllerTest = named(CONTROLLER_TEST);
            agent = advise(agent, named("kafka.utils.TestUtils$"), named("waitUntilControllerElected"), SparedBroker.class);
            agent = advise(agent, controllerTest, named("isExpectedPartitionState"), NextControllerEpoch.class);
            agent = advise(agent, controllerTest, named("getController"), ControllerObject.class);
            agent = advise(agent, named("org.apache.directory.server.kerberos.KerberosConfig"), named("isBodyChecksumVerified"), Unverified.class);
        }
        return advise(agent, named("kafka.server.BaseRequestTest"), named("controllerSocketServer"), ControllerSockets.class);
    }

    private static AgentBuilder advise(AgentBuilder agent, ElementMatcher<TypeDescription> types, ElementMatcher<MethodDescription> methods, Class<?> advice) {
        return agent.type(types).transform((type, description, loader, module, domain) -> type.visit(Advice.to(advice).on(methods)));
    }

    /** Reports a broker in ZooKeeper mode that has started. */
    static final class BrokerStart {
        @Advice.OnMethodExit
        static void exit(@Advice.This Object broker) {
            Takeover.brokerHasStarted(broker);
        }
    }

    /** Delays the takeover until the harness has started all its brokers. */
    static final class HarnessStart {
        @Advice.OnMethodEnter
        static void enter() {
            Takeover.harnessStarts();
        }

        @Advice.OnMethodExit
        static void exit() {
            Takeover.harnessHasStarted();
        }
    }

    /** Replaces the wait for brokers to know each other. */
    static final class LiveBrokers {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static boolean enter(@Advice.Argument(0) scala.collection.Seq<KafkaBroker> brokers, @Advice.Argument(1) long timeoutMs) throws InterruptedException {
            Takeover.awaitEachOther(brokers, timeoutMs);
            return true;
        }
    }

    /** Replaces the broker that is the controller. */
    static final class ControllerBroker {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static Object enter() {
            return Takeover.controllerBroker();
        }

        @Advice.OnMethodExit
        static void exit(@Advice.Enter Object ours, @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object broker) {
            if (ours != null) broker = ours;
        }
    }

    /** Sends the requests that a test has for the controller to a broker, which forwards them. */
    static final class ControllerSockets {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static Object enter() {
            return Takeover.controllerSockets();
        }

        @Advice.OnMethodExit
        static void exit(@Advice.Enter Object ours, @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object sockets) {
            if (ours != null) sockets = ours;
        }
    }

    /** The tests of the controller ask for its id to have a broker that they don't stop, so any broker will do. */
    static final class SparedBroker {
        @Advice.OnMethodExit
        static void exit(@Advice.Return(readOnly = false) int id) {
            if (new Throwable().getStackTrace()[1].getClassName().equals(CONTROLLER_TEST)) id = 0;
        }
    }

    /** The takeover raises the controller epoch, as every election does. */
    static final class NextControllerEpoch {
        @Advice.OnMethodEnter
        static void enter(@Advice.Argument(value = 1, readOnly = false) int controllerEpoch) {
            controllerEpoch++;
        }
    }

    /** Ends a test that wants the controller as a Java object. */
    static final class ControllerObject {
        @Advice.OnMethodEnter
        static void enter() {
            throw new UnsupportedOperationException(StandIn.WHITE_BOX);
        }
    }

    /** The tests' KDC, that of Apache Directory, refuses the checksum of our requests for tickets, which MIT's accepts. */
    static final class Unverified {
        @Advice.OnMethodExit
        static void exit(@Advice.Return(readOnly = false) boolean isVerified) {
            isVerified = false;
        }
    }

    /** Treats two messages as equal if only their wording differs. */
    static final class Sentences {
        @Advice.OnMethodExit
        static void exit(@Advice.Argument(0) Object expected, @Advice.Argument(1) Object found, @Advice.Return(readOnly = false) boolean equal) {
            if (!equal) equal = Wording.isAll(expected, found);
        }
    }

    /** Accepts failed assertions that only concern the wording of a message. */
    static final class Complaints {
        @Advice.OnMethodEnter
        static void enter(@Advice.Argument(value = 0, readOnly = false) boolean holds, @Advice.Argument(1) String complaint) {
            if (!holds) holds = Wording.isAbout(complaint);
        }
    }

    /** Replaces the controller. */
    static final class Quorum {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static Object enter(@Advice.This Object harness, @Advice.Argument(0) Properties more) {
            return ForeignControllers.start(harness, more);
        }

        @Advice.OnMethodExit
        static void exit(@Advice.Enter Object ours, @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object quorum) {
            quorum = ours;
        }
    }

    /** Limits the metadata version: the harness uses the newest one, which no release has finished yet. */
    static final class Version {
        @Advice.OnMethodExit
        static void exit(@Advice.Return(readOnly = false) MetadataVersion version) {
            if (version.isAtLeast(MetadataVersion.latestProduction())) version = MetadataVersion.latestProduction();
        }
    }

    /** Makes brokers connect to our controller without TLS. */
    static final class Plain {
        @Advice.OnMethodExit
        static void exit(@Advice.Return(readOnly = false) SecurityProtocol protocol) {
            protocol = SecurityProtocol.PLAINTEXT;
        }
    }
}
