package judge;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import net.bytebuddy.agent.ByteBuddyAgent;
import zk2kraft.ForwardingAgent;

/** Gives orders to the forwarding agent that we ship, at the entrance that Java calls when it is attached. */
final class Agent {
    private static final String STATUS = "{\"v\":1,\"ask\":\"status\"}";

    private Agent() { }

    /** It acts for every broker of this process, also for those that start later. Without {@code controllers} it is switched off. */
    static void order(Path folder, int broker, String controllers) {
        try {
            Files.writeString(folder.resolve("order"), "broker=" + broker + "\ncontrollers=" + controllers + "\n");
            ForwardingAgent.agentmain(folder.toString(), ByteBuddyAgent.getInstrumentation());
            String answer = Files.readString(folder.resolve("answer")).strip();
            if (!answer.equals("ok")) abort("has refused: " + answer);
        } catch (Exception | LinkageError failure) {
            abort("has failed: " + failure);
        }
    }

    /** A takeover succeeds once each broker has either forwarded a request or sent its clients to the relay. Only the first will do. */
    static void requireForwarding(String dataDirectory) {
        try {
            String status = ControllerProcess.ask(dataDirectory, STATUS);
            if (!status.contains("\"served\":[") || !status.contains("\"relayed_brokers\":[]")) abort("was not seen in every broker: " + status);
        } catch (IOException failure) {
            abort("was not seen, because the controller has no status: " + failure);
        }
    }

    /** Ends the whole run, because an exception would go unnoticed in a test that is expected to fail. */
    private static void abort(String reason) {
        System.err.println("the forwarding agent " + reason);
        Runtime.getRuntime().halt(1);
    }
}
