package zk2kraft;

import java.io.IOException;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.nio.ByteBuffer;

import kafka.cluster.BrokerEndPoint;
import kafka.network.RequestChannel.Request;
import kafka.server.BlockingSend;
import kafka.server.KafkaApis;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.EnvelopeRequest;
import org.apache.kafka.common.requests.EnvelopeResponse;
import org.apache.kafka.common.requests.RequestAndSize;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;
import org.apache.kafka.common.utils.LogContext;
import org.apache.kafka.common.utils.Time;
import scala.Option;
import scala.Product;
import scala.collection.Map;

/**
 * The agent's one connection. It goes to the broker's controller, and is made by the class with which the broker reaches other brokers:
 * with the same listener, login and certificate. So the agent has no address and no secret of its own.
 */
final class ControllerChannel {
    private static Constructor<?> connect;
    private static Field snapshot;
    private static Field controllerId;
    private static Field aliveNodes;
    private static Field body;

    /** Only the thread of `Forwarder` uses these. */
    private static BlockingSend connection;
    private static Node connectedTo;
    /** Stands for the broker whose login the connection has, because Kafka's own tests run several in one process. */
    private static Metrics connectedFrom;

    /** Looks up what is private, or has moved between releases. */
    static void verify() throws ReflectiveOperationException {
        connect = findClass("kafka.server.BrokerBlockingSender", "kafka.server.ReplicaFetcherBlockingSend").getConstructor(
            BrokerEndPoint.class, KafkaConfig.class, Metrics.class, Time.class, int.class, String.class, LogContext.class);
        snapshot = findField(findClass("kafka.server.metadata.ZkMetadataCache", "kafka.server.ZkMetadataCache"), "metadataSnapshot");
        controllerId = findField(snapshot.getType(), "controllerId");
        aliveNodes = findField(snapshot.getType(), "aliveNodes");
        body = findField(Request.class, "bodyAndSize");
    }

    /** The controller that the broker knows of, with its address at the listener between brokers; null if there is none. */
    @SuppressWarnings("unchecked")
    static Node findController(KafkaApis apis) {
        Object metadata = read(snapshot, apis.metadataCache());
        Option<?> named = (Option<?>) read(controllerId, metadata);
        if (named.isEmpty()) {
            return null;
        }
        // From Kafka 3.4 on the id is wrapped.
        Object id = named.get() instanceof Product ? ((Product) named.get()).productElement(0) : named.get();
        Option<Map<Object, Node>> nodes = ((Map<Object, Map<Object, Node>>) read(aliveNodes, metadata)).get(((Integer) id).longValue());
        Option<Node> node = nodes.isEmpty() ? Option.empty() : nodes.get().get(apis.config().interBrokerListenerName());
        return node.isEmpty() ? null : node.get();
    }

    /** Sends the request with its client's principal and address (KIP-590). Returns null if no answer has come. */
    static EnvelopeResponse send(KafkaApis apis, Node controller, Request request) throws Exception {
        if (!controller.equals(connectedTo) || apis.metrics() != connectedFrom) {
            close();
            BrokerEndPoint address = new BrokerEndPoint(controller.id(), controller.host(), controller.port());
            connection = (BlockingSend) connect.newInstance(address, apis.config(), apis.metrics(), Time.SYSTEM, 0,
                Integer.toString(apis.config().brokerId()), new LogContext("[zk2kraft forwarding] "));
            connectedTo = controller;
            connectedFrom = apis.metrics();
        }
        RequestHeader header = request.header();
        ByteBuffer bytes = RequestUtils.serialize(header.data(), header.headerVersion(), bodyOf(request).data(), header.apiVersion());
        byte[] principal = new DefaultKafkaPrincipalBuilder(null, null).serialize(request.context().principal());
        byte[] host = request.context().clientAddress().getAddress();
        try {
            return (EnvelopeResponse) connection.sendRequest(new EnvelopeRequest.Builder(bytes, principal, host)).responseBody();
        } catch (Exception failure) {
            if (failure instanceof IOException || failure instanceof AuthenticationException) {
                return null;
            }
            throw failure;
        }
    }

    static void close() {
        BlockingSend open = connection;
        connection = null;
        connectedTo = null;
        if (open != null) {
            open.initiateClose();
            open.close();
        }
    }

    static AbstractRequest bodyOf(Request request) {
        return ((RequestAndSize) read(body, request)).request;
    }

    static Class<?> findClass(String name, String formerName) throws ClassNotFoundException {
        boolean exists = ClassLoader.getSystemResource(name.replace('.', '/') + ".class") != null;
        return Class.forName(exists ? name : formerName, false, ClassLoader.getSystemClassLoader());
    }

    /** Scala puts the name of the class before that of some private fields. */
    static Field findField(Class<?> type, String name) throws NoSuchFieldException {
        for (Field field : type.getDeclaredFields()) {
            if (field.getName().equals(name) || field.getName().endsWith("$$" + name)) {
                field.setAccessible(true);
                return field;
            }
        }
        throw new NoSuchFieldException(type.getName() + "." + name);
    }

    static Object read(Field field, Object owner) {
        try {
            return field.get(owner);
        } catch (IllegalAccessException failure) {
            throw new IllegalStateException(failure);
        }
    }
}
