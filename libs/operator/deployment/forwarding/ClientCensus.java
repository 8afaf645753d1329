package zk2kraft;

import static zk2kraft.ControllerChannel.findClass;
import static zk2kraft.ControllerChannel.findField;
import static zk2kraft.ControllerChannel.read;

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.net.InetAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

import com.yammer.metrics.core.Metric;
import com.yammer.metrics.core.MetricName;
import com.yammer.metrics.core.MetricsRegistry;
import kafka.network.Processor;
import kafka.network.RequestChannel;
import org.apache.kafka.common.network.ClientInformation;
import org.apache.kafka.common.network.KafkaChannel;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.network.Selector;
import org.apache.kafka.common.requests.RequestContext;
import org.apache.kafka.common.security.auth.KafkaPrincipal;

/** On request, remembers who uses the broker: every client that asks for metadata, and every open connection when the list is read. */
public final class ClientCensus {
    private static final int CLIENTS_MAX = 10_000;
    private static final int TEXT_MAX = 256;

    /** The time last seen and a client id, by listener, address, user, software and version. */
    private static final Map<String, String> SEEN = new ConcurrentHashMap<>();

    /** 0 while it is off. */
    private static volatile long since;
    private static volatile boolean isFull;

    private static Field processors;
    private static Field listenerName;
    private static Field selector;
    private static Method defaultRegistry;

    /** Looks up what is private, or has moved between releases. */
    static void verify() throws ReflectiveOperationException {
        processors = findField(RequestChannel.class, "processors");
        listenerName = findField(Processor.class, "listenerName");
        selector = findField(Processor.class, "selector");
        defaultRegistry = findClass("org.apache.kafka.server.metrics.KafkaYammerMetrics", "kafka.metrics.KafkaYammerMetrics").getMethod("defaultRegistry");
    }

    static boolean isOn() {
        return since != 0;
    }

    static void switchTo(boolean on, List<String> answer) {
        if (!on) {
            since = 0;
            isFull = false;
            SEEN.clear();
            return;
        }
        since = isOn() ? since : System.currentTimeMillis();
        try {
            noteOpenConnections();
        } catch (ReflectiveOperationException | RuntimeException failure) {
            answer.add("connections-unread\t" + clean(failure));
        }
        answer.add((isFull ? "full-since\t" : "since\t") + since);
        SEEN.forEach((client, last) -> answer.add("client\t" + client + "\t" + last));
    }

    public static void note(RequestContext context) {
        if (isOn()) {
            note(context.listenerName, context.clientAddress, context.principal, context.clientInformation, context.clientId());
        }
    }

    private static void note(ListenerName listener, InetAddress address, KafkaPrincipal user, ClientInformation software, String clientId) {
        ClientInformation known = software == null ? ClientInformation.EMPTY : software;
        String client = String.join("\t",
            listener.value(), address.getHostAddress(), clean(user), clean(known.softwareName()), clean(known.softwareVersion()));
        String before = SEEN.get(client);
        if (before == null && SEEN.size() >= CLIENTS_MAX) {
            isFull = true;
            return;
        }
        String formerId = before == null ? "" : before.substring(before.indexOf('\t') + 1);
        SEEN.put(client, System.currentTimeMillis() + "\t" + (clientId == null ? formerId : clean(clientId)));
    }

    private static String clean(Object value) {
        String text = String.valueOf(value);
        return text.substring(0, Math.min(text.length(), TEXT_MAX)).replaceAll("[\\p{Cc}\\p{Cs}]", "?");
    }

    private static void noteOpenConnections() throws ReflectiveOperationException {
        for (Object processor : ((Map<?, ?>) read(processors, findRequestChannel())).values()) {
            ListenerName listener = (ListenerName) read(listenerName, processor);
            for (KafkaChannel channel : ((Selector) read(selector, processor)).channels()) {
                if (channel.ready()) {
                    note(listener, channel.socketAddress(), channel.principal(), channel.channelMetadataRegistry().clientInformation(), null);
                }
            }
        }
    }

    /** No static field leads to the broker's objects, but one of its gauges does. That path exists only in a running broker, so it can't be verified. */
    private static Object findRequestChannel() throws ReflectiveOperationException {
        MetricsRegistry registry = (MetricsRegistry) defaultRegistry.invoke(null);
        for (Map.Entry<MetricName, Metric> gauge : registry.allMetrics().entrySet()) {
            if (gauge.getKey().getMBeanName().equals("kafka.network:type=RequestChannel,name=ResponseQueueSize")) {
                Object holder = gauge.getValue();
                while (!(holder instanceof RequestChannel)) {
                    holder = readCapturedValue(holder);
                }
                return holder;
            }
        }
        throw new IllegalStateException("the broker is still starting");
    }

    private static Object readCapturedValue(Object closure) throws NoSuchFieldException {
        for (Field field : closure.getClass().getDeclaredFields()) {
            if (field.getName().matches("\\$outer|arg\\$1|val\\$.*|.*\\$1")) {
                return read(findField(closure.getClass(), field.getName()), closure);
            }
        }
        throw new NoSuchFieldException("what " + closure.getClass().getName() + " has captured");
    }
}
