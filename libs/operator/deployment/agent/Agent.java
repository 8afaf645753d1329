package zk2kraft;

import java.io.InputStream;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;

import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.expr.ExprEditor;
import javassist.expr.FieldAccess;

/**
 * Lets a broker in KRaft mode work beside brokers of Kafka 2.8 to 3.4. docs/guides/old-releases.md explains each change.
 *
 * <p>It changes up to four classes in memory before the broker starts, with the Javassist that Kafka ships, and does nothing afterwards:
 * it has no thread, file or connection. If anything is not as expected, the broker does not start.
 */
public final class Agent implements ClassFileTransformer {
    /** The releases with which a real cluster was migrated. */
    private static final List<String> TESTED = Arrays.asList("3.9.2", "4.0.2", "4.1.2", "4.2.2", "4.3.2", "4.4.0");

    private final ClassPool pool = new ClassPool(true);

    /** The changed classes that Java has not loaded yet, by their internal names. */
    private final Map<String, byte[]> changed = new ConcurrentHashMap<>();

    public static void premain(String options, Instrumentation jvm) {
        try {
            String release = readRelease();
            if (!TESTED.contains(release)) {
                throw new IllegalStateException("it was not tested with Kafka " + release + ", only with " + TESTED);
            }
            Agent agent = new Agent();
            agent.askForVersions();
            agent.allowOlderFetch();
            if (!release.startsWith("3.") && !release.startsWith("4.0.")) {
                agent.writeOlderOffsets();
            }
            agent.announceItself();
            agent.load(jvm);
        } catch (Exception | LinkageError failure) {
            System.err.println("The zk2kraft agent stops this start: " + failure);
            System.exit(1);
        }
    }

    /** Change 1: connections to other brokers begin with ApiVersions, as those of clients do, and use versions that both sides have. */
    private void askForVersions() throws Exception {
        CtClass client = pool.get("org.apache.kafka.clients.NetworkClient");
        boolean[] isFound = {false};
        client.instrument(new ExprEditor() {
            @Override
            public void edit(FieldAccess access) throws CannotCompileException {
                if (access.isReader() && access.getFieldName().equals("discoverBrokerVersions")) {
                    access.replace("$_ = true;");
                    isFound[0] = true;
                }
            }
        });
        if (!isFound[0]) {
            throw new IllegalStateException("NetworkClient does not read discoverBrokerVersions");
        }
        keep(client);
    }

    /** Change 2: a follower's Fetch may have any version from 12 on. That is the first in which a leader reports a diverging log. */
    private void allowOlderFetch() throws Exception {
        CtClass builder = pool.get("org.apache.kafka.common.requests.FetchRequest$Builder");
        // Its parameters begin with the lowest version and the highest.
        builder.getConstructor("(SSIJIILjava/util/Map;)V").insertBefore("$1 = (short) Math.min((int) $1, 12);");
        keep(builder);
    }

    /** Change 3: committed offsets are written in version 3, as up to Kafka 4.0. Coordinators before 3.4.1 can't read version 4. */
    private void writeOlderOffsets() throws Exception {
        CtClass records = pool.get("org.apache.kafka.coordinator.group.GroupCoordinatorRecordHelpers");
        records.getMethod("offsetCommitValueVersion", "(Z)S").insertAfter("$_ = (short) Math.min((int) $_, 3);");
        keep(records);
    }

    /** Change 4: the broker's registration lists one more feature, by which the controller knows that the others were made. */
    private void announceItself() throws Exception {
        String data = "org.apache.kafka.common.message.BrokerRegistrationRequestData";
        String feature = "new " + data + "$Feature().setName(\"zk2kraft.agent\").setMaxSupportedVersion((short) 1)";
        CtClass request = pool.get("org.apache.kafka.common.requests.BrokerRegistrationRequest");
        request.getConstructor("(L" + data.replace('.', '/') + ";S)V").insertBefore("$1.features().add(" + feature + ");");
        keep(request);
    }

    private void keep(CtClass type) throws Exception {
        changed.put(type.getName().replace('.', '/'), type.toBytecode());
    }

    /** Has Java load the changed classes now, so that the broker can't get an unchanged one. */
    private void load(Instrumentation jvm) throws ClassNotFoundException {
        jvm.addTransformer(this);
        for (String name : changed.keySet()) {
            Class.forName(name.replace('/', '.'), false, ClassLoader.getSystemClassLoader());
        }
        jvm.removeTransformer(this);
        if (!changed.isEmpty()) {
            throw new IllegalStateException("another agent has loaded " + changed.keySet() + " before: name this one first");
        }
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> redefined, ProtectionDomain domain, byte[] original) {
        return name == null ? null : changed.remove(name);
    }

    private static String readRelease() throws Exception {
        try (InputStream file = ClassLoader.getSystemResourceAsStream("kafka/kafka-version.properties")) {
            if (file == null) {
                throw new IllegalStateException("Kafka is not on the class path");
            }
            Properties properties = new Properties();
            properties.load(file);
            return properties.getProperty("version");
        }
    }
}
