package judge;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.crypto.EncryptedPrivateKeyInfo;
import javax.crypto.SecretKeyFactory;
import javax.crypto.spec.PBEKeySpec;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.Configuration;
import kafka.cluster.EndPoint;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.common.security.JaasUtils;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import scala.jdk.javaapi.CollectionConverters;

/** The controller's file as an operator would write it, derived from a broker's configuration, and the files that it names. */
final class TakeoverSettings {
    private static final String KRB5_CONF = "java.security.krb5.conf";

    /** If ZooKeeper has logins, the harness secures the znodes that it creates, unless the current test turns that off. */
    static volatile boolean harnessSecuresZnodes;

    final String controllerFile;
    /** The controller's port at each of the broker's listeners. */
    private final Map<ListenerName, Integer> ports = new HashMap<>();

    private final KafkaConfig broker;
    private final Path folder;
    private final Properties controller = new Properties(), client = new Properties();
    /** The name with which the brokers log in at each other. */
    private String brokersLogin = KafkaPrincipal.ANONYMOUS.getName();

    TakeoverSettings(KafkaConfig broker, int nodeId, String dataDirectory, Path folder) throws IOException, GeneralSecurityException {
        this.broker = broker;
        this.folder = folder;
        Properties file = new Properties();
        broker.originals().forEach((key, value) -> {
            if (value != null) file.setProperty(key, text(value));
        });
        file.stringPropertyNames().stream().filter(key -> !key.matches("(listener\\.name\\..*\\.)?(ssl|sasl)\\..*|zookeeper.metadata.migration.enable|broker.id|metadata.log.dir|controller.listener.names|controller.quorum.voters"))
            .forEach(key -> controller.setProperty(key, file.getProperty(key)));
        ListenerName between = broker.interBrokerListenerName();
        boolean isNameTaken = broker.controlPlaneListenerName().exists(name -> name.value().equals("CONTROLLER"));
        String own = isNameTaken ? "KRAFT_CONTROLLER" : "CONTROLLER", ownPrefix = new ListenerName(own).configPrefix();
        controller.putAll(Map.of("controller.listener.names", own, "process.roles", "controller", "node.id", "" + nodeId, "log.dirs", dataDirectory,
            "listeners", own + "://127.0.0.1:" + ForeignControllers.freePort(), "inter.broker.listener.name", between.value()));
        for (EndPoint listener : CollectionConverters.asJava(broker.listeners())) {
            if (broker.controllerListeners().contains(listener)) continue;
            ListenerName name = listener.listenerName();
            ports.put(name, ForeignControllers.freePort());
            String address = nodeId + "@localhost:" + ports.get(name), protocol = listener.securityProtocol().name;
            controller.setProperty("zk2kraft.relay." + name.value(), address);
            if (protocol.startsWith("SASL")) addLogins(name);
            if (protocol.endsWith("SSL")) addCertificates(name);
        }
        if (JaasUtils.isZkSaslEnabled()) addZooKeeperLogin();
        // The controller can't load these classes, and the operator has to say that the cluster can do without.
        Stream.of("create.topic.policy.class.name", "alter.config.policy.class.name", "client.quota.callback.class")
            .filter(file::containsKey).forEach(key -> controller.setProperty("zk2kraft.accept." + key, "true"));
        controller.setProperty("zk2kraft.accept", System.getProperty("judge.accepted"));
        nameUsers();
        // No broker comes in KRaft mode, but with an authorizer the controller refuses an anonymous listener for them.
        controller.setProperty(ownPrefix + "sasl.enabled.mechanisms", "PLAIN");
        controller.setProperty(ownPrefix + "plain.sasl.jaas.config", PlainLoginModule.class.getName() + " required username=\"zk2kraft\" password=\"unused\" user_zk2kraft=\"unused\";");
        if (!file.getProperty("authorizer.class.name", "").isEmpty()) controller.merge("super.users", "User:zk2kraft", (known, one) -> known + ";" + one);
        StringBuilder protocols = new StringBuilder(own + ":SASL_PLAINTEXT");
        ports.keySet().forEach(name -> protocols.append("," + name.value() + ":" + broker.effectiveListenerSecurityProtocolMap().apply(name)));
        controller.setProperty("listener.security.protocol.map", protocols.toString());
        controller.setProperty("zk2kraft.brokers.config", write("broker", file));
        client.forEach((key, value) -> controller.put("zk2kraft.client." + key, value));
        controllerFile = write("controller", controller);
    }

    /** Tests use objects where a file has text. */
    private static String text(Object value) {
        if (value instanceof Password password) return password.value();
        if (value instanceof List<?> all) return all.stream().map(TakeoverSettings::text).collect(Collectors.joining(","));
        return value instanceof Class<?> type ? type.getName() : value.toString();
    }

    /**
     * These count only if the brokers have an authorizer or a principal builder of their own. The tests administer a cluster with the
     * brokers' login, unless that is the anonymous one, which their users without rights have too, or with a certificate of that name.
     */
    private void nameUsers() {
        String names = "Login:" + brokersLogin + ";User:" + brokersLogin;
        controller.setProperty("zk2kraft.named.users.only", "true");
        controller.setProperty("zk2kraft.broker.users", names);
        if (!brokersLogin.equals(KafkaPrincipal.ANONYMOUS.getName())) controller.setProperty("zk2kraft.admin.users", names + ";Login:O=A client,CN=super-user");
    }

    private void addZooKeeperLogin() throws IOException {
        Map<String, ?> login = Configuration.getConfiguration().getAppConfigurationEntry("Client")[0].getOptions();
        String lines = "username=" + login.get("username") + "\npassword=" + login.get("password") + "\n";
        controller.setProperty("zookeeper.auth.sasl.file", Files.writeString(folder.resolve("zookeeper-login"), lines).toString());
        if (harnessSecuresZnodes) controller.setProperty("zookeeper.set.acl", "true");
    }

    /** The controller accepts the users that the broker accepts, and logs in as the broker does. */
    private void addLogins(ListenerName listener) throws IOException {
        Map<String, Object> settings = broker.valuesWithPrefixOverride(listener.configPrefix());
        String mechanisms = text(settings.get("sasl.enabled.mechanisms"));
        controller.setProperty(listener.configPrefix() + "sasl.enabled.mechanisms", mechanisms);
        for (String mechanism : mechanisms.split(",")) {
            List<AppConfigurationEntry> entries = JaasContext.loadServerContext(listener, mechanism, settings).configurationEntries();
            String module = mechanism.equals("GSSAPI") ? "krb5" : mechanism.split("-")[0].toLowerCase();
            AppConfigurationEntry entry = entries.stream().filter(it -> it.getLoginModuleName().toLowerCase().contains(module))
                .findFirst().orElse(entries.get(0));
            String jaas = entry.getOptions().entrySet().stream().map(it -> " " + it.getKey() + "=\"" + it.getValue() + "\"")
                .collect(Collectors.joining("", entry.getLoginModuleName() + " required", ";"));
            controller.setProperty(listener.saslMechanismConfigPrefix(mechanism) + "sasl.jaas.config", jaas);
            if (mechanism.equals("GSSAPI")) addRealm(controller, entry);
            if (listener.equals(broker.interBrokerListenerName()) && mechanism.equals(broker.saslMechanismInterBrokerProtocol())) {
                client.setProperty("sasl.mechanism", mechanism);
                client.setProperty("sasl.jaas.config", jaas);
                if (entry.getOptions().get("username") instanceof String name) brokersLogin = name;
                if (mechanism.equals("GSSAPI")) addRealm(client, entry);
                if (mechanism.equals("OAUTHBEARER")) addUnsignedToken(entry);
            }
        }
    }

    private static void addRealm(Properties file, AppConfigurationEntry login) {
        file.setProperty(KRB5_CONF, System.getProperty(KRB5_CONF));
        file.setProperty("sasl.kerberos.service.name", text(login.getOptions().get("serviceName")));
    }

    /** The tests' brokers make up their own tokens, which the controller does not do. */
    private void addUnsignedToken(AppConfigurationEntry login) throws IOException {
        long now = System.currentTimeMillis() / 1000;
        String claims = "{\"sub\":\"%s\",\"iat\":%d,\"exp\":%d}".formatted(login.getOptions().get("unsecuredLoginStringClaim_sub"), now, now + 3600);
        String token = Stream.of("{\"alg\":\"none\"}", claims, "").map(it -> Base64.getUrlEncoder().withoutPadding().encodeToString(it.getBytes()))
            .collect(Collectors.joining("."));
        client.setProperty("sasl.oauthbearer.token.endpoint.url", "file:" + Files.writeString(folder.resolve("token"), token));
    }

    /** The controller shows the broker's own certificate, because the tests' trust stores are complete already. */
    private void addCertificates(ListenerName listener) throws IOException, GeneralSecurityException {
        Map<String, Object> settings = broker.valuesWithPrefixOverride(listener.configPrefix());
        String name = listener.value();
        String own = Files.writeString(folder.resolve(name + ".pem"), exportStore(settings, "keystore")).toString();
        String trusted = Files.writeString(folder.resolve(name + "-trusted.pem"), exportStore(settings, "truststore")).toString();
        Map<String, String> stores = Map.of("ssl.keystore.type", "PEM", "ssl.keystore.location", own, "ssl.truststore.type", "PEM", "ssl.truststore.location", trusted);
        stores.forEach((key, value) -> controller.setProperty(listener.configPrefix() + key, value));
        String clientAuth = listener.configPrefix() + "ssl.client.auth";
        // Beside SASL, Kafka only reads the listener's own setting.
        boolean hasSasl = broker.effectiveListenerSecurityProtocolMap().apply(listener).name.startsWith("SASL");
        controller.setProperty(clientAuth, text(broker.originals().getOrDefault(clientAuth, hasSasl ? "none" : settings.get("ssl.client.auth"))));
        controller.setProperty(listener.configPrefix() + "ssl.principal.mapping.rules", text(settings.get("ssl.principal.mapping.rules")));
        if (!listener.equals(broker.interBrokerListenerName())) return;
        if (!hasSasl && !controller.getProperty(clientAuth).equals("none")) brokersLogin = readSubject(Files.readString(Path.of(own)));
        client.putAll(stores);
        client.setProperty("ssl.endpoint.identification.algorithm", "");
    }

    private static String readSubject(String pem) throws GeneralSecurityException {
        byte[] chain = pem.substring(pem.indexOf("-----BEGIN CERTIFICATE")).getBytes();
        X509Certificate first = (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(chain));
        return first.getSubjectX500Principal().getName();
    }

    /** The content of {@code keystore} or {@code truststore}, as PEM. */
    private static String exportStore(Map<String, Object> settings, String kind) throws IOException, GeneralSecurityException {
        Function<String, Object> setting = name -> settings.get("ssl." + kind + "." + name);
        if (setting.apply("certificates") != null) return text(setting.apply("certificates"));
        StringBuilder pem = new StringBuilder();
        if (setting.apply("key") != null) {
            return pem("PRIVATE KEY", decryptKey(text(setting.apply("key")), settings)) + text(setting.apply("certificate.chain"));
        }
        Path file = Path.of(text(setting.apply("location")));
        KeyStore store = KeyStore.getInstance(file.toFile(), text(setting.apply("password")).toCharArray());
        for (String alias : Collections.list(store.aliases())) {
            Certificate[] chain = {store.getCertificate(alias)};
            if (store.isKeyEntry(alias)) {
                pem.append(pem("PRIVATE KEY", store.getKey(alias, text(settings.get("ssl.key.password")).toCharArray()).getEncoded()));
                chain = store.getCertificateChain(alias);
            }
            for (Certificate certificate : chain) pem.append(pem("CERTIFICATE", certificate.getEncoded()));
        }
        return pem.toString();
    }

    /** The bytes of a key in PEM, which the tests encrypt and our controllers read in plain text only. */
    private static byte[] decryptKey(String pem, Map<String, Object> settings) throws IOException, GeneralSecurityException {
        byte[] bytes = Base64.getMimeDecoder().decode(pem.replaceAll("-----[^-]+-----", ""));
        if (!pem.contains("ENCRYPTED")) return bytes;
        EncryptedPrivateKeyInfo encrypted = new EncryptedPrivateKeyInfo(bytes);
        PBEKeySpec password = new PBEKeySpec(text(settings.get("ssl.key.password")).toCharArray());
        return encrypted.getKeySpec(SecretKeyFactory.getInstance(encrypted.getAlgName()).generateSecret(password)).getEncoded();
    }

    private static String pem(String label, byte[] content) {
        return "-----BEGIN " + label + "-----\n" + Base64.getMimeEncoder().encodeToString(content) + "\n-----END " + label + "-----\n";
    }

    private String write(String name, Properties properties) throws IOException {
        Path file = folder.resolve(name + ".properties");
        try (Writer writer = Files.newBufferedWriter(file)) {
            properties.store(writer, null);
        }
        return file.toString();
    }
}
