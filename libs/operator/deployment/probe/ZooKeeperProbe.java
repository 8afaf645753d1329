package zk2kraft;

import java.io.ByteArrayInputStream;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.InvalidKeySpecException;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.crypto.EncryptedPrivateKeyInfo;
import javax.crypto.SecretKeyFactory;
import javax.crypto.spec.PBEKeySpec;
import javax.net.SocketFactory;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/**
 * Asks each of ZooKeeper's servers for a session, and reads one znode. It needs nothing but Java 8, because Kafka 4 has
 * no ZooKeeper client.
 *
 * <p>The standard input has properties: {@code servers}, {@code path}, {@code millis} for how long to try, {@code tls},
 * and the {@code .location} and {@code .password} of {@code keyStore} and {@code trustStore}. Each line of the output
 * has an outcome, a server or a file, and a detail, separated by tabs.
 */
public final class ZooKeeperProbe {
    private static final int STEP_MILLIS = 5000;
    private static final int PAUSE_MILLIS = 1000;
    private static final int FRAME_BYTES_MAX = 1 << 16;

    // From ZooDefs.OpCode and KeeperException.Code.
    private static final int GET_DATA = 4;
    private static final int CLOSE_SESSION = -11;
    private static final int NO_NODE = -101;

    private static final String FAILS = "fails";

    private ZooKeeperProbe() {}

    /** Prints the first round through the servers in which one has given a session, or else the last round. */
    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        settings.load(System.in);
        SocketFactory sockets = settings.containsKey("tls") ? prepareTls(settings) : SocketFactory.getDefault();
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(Long.parseLong(settings.getProperty("millis")));
        while (true) {
            List<String> lines = new ArrayList<>();
            for (String server : settings.getProperty("servers").split(",")) {
                lines.add(tryServer(sockets, server, settings.getProperty("path")));
            }
            if (!lines.stream().allMatch(line -> line.startsWith(FAILS)) || System.nanoTime() - deadline > 0) {
                System.out.println(String.join("\n", lines));
                return;
            }
            Thread.sleep(PAUSE_MILLIS);
        }
    }

    private static String formatLine(String outcome, String subject, String detail) {
        return outcome + "\t" + subject + "\t" + detail.replaceAll("\\s", " ");
    }

    /** ZooKeeper's client tries every address of a name, so one of them is enough. */
    private static String tryServer(SocketFactory sockets, String server, String path) {
        int colon = server.lastIndexOf(':');
        int port = Integer.parseInt(server.substring(colon + 1));
        InetAddress[] addresses;
        try {
            addresses = InetAddress.getAllByName(server.substring(0, colon));
        } catch (IOException unknown) {
            return formatLine(FAILS, server, "has no address");
        }

        String reason = "";
        boolean hasConnected = false;
        for (InetAddress address : addresses) {
            try (Socket socket = sockets.createSocket()) {
                try {
                    socket.connect(new InetSocketAddress(address, port), STEP_MILLIS);
                } catch (IOException unreachable) {
                    reason = hasConnected ? reason : "can't be reached (" + unreachable.getMessage() + ")";
                    continue;
                }
                hasConnected = true;
                socket.setSoTimeout(STEP_MILLIS);
                openSession(socket);
                return readAndClose(socket, server, path);
            } catch (EOFException closed) {
                reason = "closes the connection, as a member outside its quorum does";
            } catch (IOException failed) {
                reason = "accepts a connection, but gives no session (" + failed.getMessage() + ")";
            }
        }
        return formatLine(FAILS, server, reason);
    }

    private static void openSession(Socket socket) throws IOException {
        // The protocol's version, the last transaction, the timeout, no session, its password, and not read-only.
        ByteBuffer request = ByteBuffer.allocate(45).putInt(0).putLong(0).putInt(2 * STEP_MILLIS).putLong(0);
        ByteBuffer response = exchange(socket, request.putInt(16).put(new byte[16]).put((byte) 0));
        int grantedTimeout = response.getInt(4);
        if (grantedTimeout <= 0) {
            throw new IOException("it was refused");
        }
    }

    private static String readAndClose(Socket socket, String server, String path) {
        // A server may refuse to show the znode, because this session has not logged in.
        String line = formatLine("hides", server, "");
        try {
            byte[] name = path.getBytes(StandardCharsets.UTF_8);
            ByteBuffer request = ByteBuffer.allocate(13 + name.length).putInt(1).putInt(GET_DATA);
            ByteBuffer response = exchange(socket, request.putInt(name.length).put(name).put((byte) 0));
            // The request's number and the last transaction come first, and the data's length follows.
            int error = response.getInt(12);
            if (error == 0) {
                int length = Math.max(0, response.getInt(16));
                line = formatLine("has", server, new String(response.array(), 20, length, StandardCharsets.UTF_8));
            } else if (error == NO_NODE) {
                line = formatLine("lacks", server, "");
            }
            exchange(socket, ByteBuffer.allocate(8).putInt(2).putInt(CLOSE_SESSION));
            return line;
        } catch (IOException closed) {
            // The session expires by itself.
            return line;
        }
    }

    private static ByteBuffer exchange(Socket socket, ByteBuffer request) throws IOException {
        byte[] body = request.array();
        socket.getOutputStream().write(ByteBuffer.allocate(4 + body.length).putInt(body.length).put(body).array());
        DataInputStream input = new DataInputStream(socket.getInputStream());
        int length = input.readInt();
        if (length < 16 || length > FRAME_BYTES_MAX) {
            throw new IOException("its answer is not in ZooKeeper's protocol");
        }
        byte[] response = new byte[length];
        input.readFully(response);
        return ByteBuffer.wrap(response);
    }

    /** The server's certificate is verified but not its name, for which ZooKeeper's client has rules of its own. */
    private static SocketFactory prepareTls(Properties settings) throws GeneralSecurityException {
        KeyManager[] keys = null;
        if (settings.containsKey("keyStore.location")) {
            KeyManagerFactory factory = KeyManagerFactory.getInstance("PKIX");
            factory.init(loadStore(settings, "keyStore"), readPassword(settings, "keyStore"));
            keys = factory.getKeyManagers();
        }
        TrustManager[] authorities = null;
        if (settings.containsKey("trustStore.location")) {
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(loadStore(settings, "trustStore"));
            authorities = factory.getTrustManagers();
        }
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys, authorities, null);
        return context.getSocketFactory();
    }

    private static char[] readPassword(Properties settings, String name) {
        return settings.getProperty(name + ".password", "").toCharArray();
    }

    /** Reads a store in PEM, JKS or PKCS12, or ends the program. */
    private static KeyStore loadStore(Properties settings, String name) throws GeneralSecurityException {
        String location = settings.getProperty(name + ".location");
        char[] password = readPassword(settings, name);
        // Java reads PKCS12 under this name too.
        KeyStore store = KeyStore.getInstance("JKS");
        try {
            byte[] bytes = Files.readAllBytes(Paths.get(location));
            String text = new String(bytes, StandardCharsets.ISO_8859_1);
            if (!text.contains("-----BEGIN")) {
                // Without a password, JKS only skips its checksum.
                boolean isJks = text.startsWith("\u00fe\u00ed");
                store.load(new ByteArrayInputStream(bytes), isJks && password.length == 0 ? null : password);
                return store;
            }

            store.load(null, null);
            List<Certificate> chain = new ArrayList<>();
            for (byte[] section : decodeSections(text, "CERTIFICATE")) {
                Certificate certificate =
                    CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(section));
                store.setCertificateEntry("certificate-" + chain.size(), certificate);
                chain.add(certificate);
            }
            if (name.equals("keyStore")) {
                PrivateKey key = decodeKey(text, password, chain.get(0).getPublicKey().getAlgorithm());
                store.setKeyEntry("key", key, password, chain.toArray(new Certificate[0]));
            }
        } catch (IOException | GeneralSecurityException | RuntimeException unreadable) {
            // The exception's message may quote the file.
            System.out.println(formatLine("unreadable", location, unreadable.getClass().getSimpleName()));
            System.exit(0);
        }
        return store;
    }

    private static PrivateKey decodeKey(String text, char[] password, String algorithm)
            throws IOException, GeneralSecurityException {
        KeyFactory factory = KeyFactory.getInstance(algorithm);
        for (byte[] section : decodeSections(text, "PRIVATE KEY")) {
            return factory.generatePrivate(new PKCS8EncodedKeySpec(section));
        }
        for (byte[] section : decodeSections(text, "ENCRYPTED PRIVATE KEY")) {
            EncryptedPrivateKeyInfo encrypted = new EncryptedPrivateKeyInfo(section);
            SecretKeyFactory secrets = SecretKeyFactory.getInstance(encrypted.getAlgName());
            return factory.generatePrivate(encrypted.getKeySpec(secrets.generateSecret(new PBEKeySpec(password))));
        }
        throw new InvalidKeySpecException();
    }

    private static List<byte[]> decodeSections(String text, String label) {
        List<byte[]> sections = new ArrayList<>();
        Matcher section = Pattern.compile("-BEGIN " + label + "-+([A-Za-z0-9+/=\\s]+)-").matcher(text);
        while (section.find()) {
            sections.add(Base64.getMimeDecoder().decode(section.group(1)));
        }
        return sections;
    }
}
