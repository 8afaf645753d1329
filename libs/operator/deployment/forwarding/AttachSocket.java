package zk2kraft;

import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;

/** Connects its input and its output to a Unix socket. It runs beside the broker, on a machine without Perl, and needs Java 16. */
public final class AttachSocket {
    public static void main(String[] path) throws IOException {
        try (SocketChannel socket = SocketChannel.open(UnixDomainSocketAddress.of(path[0]))) {
            System.in.transferTo(Channels.newOutputStream(socket));
            Channels.newInputStream(socket).transferTo(System.out);
        }
    }
}
