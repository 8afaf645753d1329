package zk2kraft;

import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

import kafka.network.RequestChannel.Request;
import kafka.server.KafkaApis;
import kafka.server.ZkSupport;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.AlterConfigsRequestData;
import org.apache.kafka.common.message.DescribeClusterResponseData;
import org.apache.kafka.common.message.IncrementalAlterConfigsRequestData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.EnvelopeResponse;
import org.apache.kafka.common.utils.KafkaThread;

/** While one of zk2kraft's controllers is the broker's controller, hides it from clients, and takes their changes to it. */
public final class Forwarder {
    /** As long as a broker in KRaft mode keeps trying. */
    private static final long RETRY_FOR_NANOS = TimeUnit.SECONDS.toNanos(60);
    private static final long RETRY_AFTER_MILLIS = 100;

    /** One request at a time, as in Kafka's own forwarding. The thread ends when it has been idle for a second. */
    private static final ScheduledThreadPoolExecutor WORKER =
        new ScheduledThreadPoolExecutor(1, work -> KafkaThread.daemon("zk2kraft-forwarding", work));

    private static volatile int brokerId;
    private static volatile Set<Integer> controllers = Collections.emptySet();

    /** The broker that this thread works for. Kafka's own tests run several in one process. */
    private static final ThreadLocal<Integer> CURRENT_BROKER = ThreadLocal.withInitial(() -> brokerId);

    static void switchTo(int broker, String ids) {
        WORKER.setKeepAliveTime(1, TimeUnit.SECONDS);
        WORKER.allowCoreThreadTimeOut(true);
        brokerId = broker;
        controllers = Arrays.stream(ids.split(",")).filter(id -> !id.isEmpty()).map(Integer::valueOf).collect(Collectors.toSet());
        if (!isOn()) {
            WORKER.execute(ControllerChannel::close);
        }
    }

    static boolean isOn() {
        return !controllers.isEmpty();
    }

    public static void noteBroker(KafkaApis apis) {
        CURRENT_BROKER.set(apis.config().brokerId());
    }

    public static void hideControllers(MetadataResponseData response) {
        response.brokers().removeIf(broker -> controllers.contains(broker.nodeId()));
        if (controllers.contains(response.controllerId())) {
            response.setControllerId(CURRENT_BROKER.get());
        }
    }

    public static void hideControllers(DescribeClusterResponseData response) {
        response.brokers().removeIf(broker -> controllers.contains(broker.brokerId()));
        if (controllers.contains(response.controllerId())) {
            response.setControllerId(CURRENT_BROKER.get());
        }
    }

    /** For a request that only a controller can answer. Returns false if the broker is to handle it as usual. */
    public static boolean takeForController(KafkaApis apis, Request request) {
        // During the copy this broker has lost the role, but still tells clients that it has it.
        boolean hasResigned = !((ZkSupport) apis.metadataSupport()).controller().isActive();
        Node controller = ControllerChannel.findController(apis);
        if (isOn() && hasResigned && controller != null && controller.id() == apis.config().brokerId()) {
            retry(apis, request);
            return true;
        }
        return take(apis, request);
    }

    /** For a change that the broker would otherwise write into ZooKeeper itself. */
    public static boolean takeSettings(KafkaApis apis, Request request) {
        Map<String, Object> settings = apis.config().originals();
        String authorizer = String.valueOf(settings.getOrDefault("authorizer.class.name", "")).trim();
        // The controllers can't run a site's own classes, and only a broker can validate a broker's config.
        boolean hasPlugIn = !authorizer.isEmpty() && !authorizer.startsWith("kafka.security.")
            || settings.get("alter.config.policy.class.name") != null;
        return !hasPlugIn && !changesBrokerConfig(ControllerChannel.bodyOf(request).data()) && take(apis, request);
    }

    private static boolean changesBrokerConfig(Object body) {
        byte topic = ConfigResource.Type.TOPIC.id();
        if (body instanceof AlterConfigsRequestData) {
            return ((AlterConfigsRequestData) body).resources().stream().anyMatch(resource -> resource.resourceType() != topic);
        }
        return body instanceof IncrementalAlterConfigsRequestData
            && ((IncrementalAlterConfigsRequestData) body).resources().stream().anyMatch(resource -> resource.resourceType() != topic);
    }

    private static boolean take(KafkaApis apis, Request request) {
        if (!isOurs(ControllerChannel.findController(apis))) {
            return false;
        }
        WORKER.execute(() -> forward(apis, request));
        return true;
    }

    private static boolean isOurs(Node controller) {
        return controller != null && controllers.contains(controller.id());
    }

    private static void forward(KafkaApis apis, Request request) {
        AbstractRequest body = ControllerChannel.bodyOf(request);
        AbstractResponse response;
        try {
            // The controller may have changed while the request was waiting.
            Node controller = ControllerChannel.findController(apis);
            EnvelopeResponse envelope = isOurs(controller) ? ControllerChannel.send(apis, controller, request) : null;
            if (envelope == null || envelope.error() == Errors.NOT_CONTROLLER) {
                retry(apis, request);
                return;
            }
            envelope.error().maybeThrow();
            response = AbstractResponse.parseResponse(envelope.responseData(), request.header());
        } catch (Exception | LinkageError failure) {
            response = body.getErrorResponse(new RuntimeException("the request was not forwarded: " + failure));
        }
        apis.requestHelper().sendForwardedResponse(request, response);
    }

    /** Puts the request back into the broker's queue, so that the broker handles it itself if the role has gone back by then. */
    private static void retry(KafkaApis apis, Request request) {
        if (System.nanoTime() - request.startTimeNanos() < RETRY_FOR_NANOS) {
            WORKER.schedule(() -> apis.requestChannel().sendRequest(request), RETRY_AFTER_MILLIS, TimeUnit.MILLISECONDS);
        } else {
            AbstractResponse timeout = ControllerChannel.bodyOf(request).getErrorResponse(Errors.REQUEST_TIMED_OUT.exception());
            apis.requestHelper().sendForwardedResponse(request, timeout);
        }
    }
}
