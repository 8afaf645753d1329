package twin;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;

/**
 * Kafka's Java client, for testbench/src/twin/clients.rs. Each line of stdin is a call, which gets a thread and clients of its own.
 * Each line of stdout has the number of a call, and its answers by question.
 */
public final class Main {
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws Exception {
        BufferedReader calls = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = calls.readLine()) != null; ) {
            JsonNode call = JSON.readTree(line);
            new Thread(() -> answer(call)).start();
        }
        System.exit(0);
    }

    private static void answer(JsonNode call) {
        Map<String, String> answers;
        try (Session session = new Session(call)) {
            answers = call.has("survey")
                ? new Survey(session, call.get("survey")).ask()
                : Map.of("answer", new Requests(session, call.get("request")).send());
        } catch (Throwable failure) {
            answers = Map.of("answer", Session.nameOf(failure));
        }
        System.out.println(JSON.valueToTree(Map.of("id", call.get("id"), "answers", answers)).toString());
    }
}
