package judge;

import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** One of our controllers: a process, which may be killed and restarted. */
final class ControllerProcess {
    static final String PROGRAM = System.getProperty("judge.controller");
    private static final long POLL_MS = 20, READY_MAX_MS = 30_000;

    final int nodeId;
    private final List<String> command;
    private final Path log;
    private Process process;

    ControllerProcess(int nodeId, List<String> arguments, Path log) {
        this.nodeId = nodeId;
        this.log = log;
        // Kill the controller whenever this virtual machine ends, for whatever reason.
        command = new ArrayList<>(List.of("setpriv", "--pdeathsig", "KILL", PROGRAM));
        command.addAll(arguments);
    }

    void start() throws IOException {
        process = new ProcessBuilder(command).redirectError(Redirect.appendTo(log.toFile())).start();
    }

    /** Waits until it has read its log, which may need other controllers. */
    void awaitReady() throws IOException {
        BufferedReader said = process.inputReader();
        for (String line = said.readLine(); line != null; line = said.readLine()) {
            if (line.contains("\"cluster_id\"")) return;
        }
        throw new IOException("a controller did not start: " + readLog());
    }

    /** Waits until {@code migrate} is ready for {@code go}; fails with its reason if it refuses the brokers. */
    void awaitChecks() throws IOException {
        long until = System.currentTimeMillis() + READY_MAX_MS;
        for (String said = ""; !said.contains("the checks have passed"); said = readLog()) {
            // A topic that the test is creating just now makes the controller wait for a moment.
            boolean isUnserved = said.contains("can't be served") && !said.contains("does not know them yet");
            if (isUnserved || said.contains("CLUSTER_AUTHORIZATION_FAILED") || System.currentTimeMillis() > until) {
                throw new IOException("refused: " + said.lines().reduce("", (earlier, later) -> later));
            }
            try {
                if (process.waitFor(POLL_MS, TimeUnit.MILLISECONDS)) throw new IOException("a controller did not start: " + readLog());
            } catch (InterruptedException error) {
                throw new IOException(error);
            }
        }
    }

    String readLog() throws IOException {
        return Files.readString(log);
    }

    /** Sends a signal, given by name, to the process. */
    void signal(String name) throws IOException {
        try {
            new ProcessBuilder("kill", "-" + name, "" + process.pid()).start().waitFor();
        } catch (InterruptedException error) {
            throw new IOException(error);
        }
    }

    void kill() throws IOException {
        try {
            process.destroyForcibly().waitFor();
        } catch (InterruptedException error) {
            throw new IOException(error);
        }
    }

    /** Stops it properly, or kills it if that takes too long. */
    void stop() {
        process.destroy();
        try {
            if (!process.waitFor(10, TimeUnit.SECONDS)) process.destroyForcibly().waitFor();
        } catch (InterruptedException error) {
            process.destroyForcibly();
        }
    }

    /** Sends a line of the control protocol to the controller of a data directory, and returns the line with its result. */
    static String ask(String dataDirectory, String request) throws IOException {
        Process process = new ProcessBuilder(PROGRAM, "controller", "connect", "--data-dir", dataDirectory).redirectError(Redirect.DISCARD).start();
        // Its input stays open until the answer has come, because the controller takes the end for a disconnect.
        try (BufferedWriter requests = process.outputWriter(); BufferedReader answers = process.inputReader()) {
            requests.write(request + "\n");
            requests.flush();
            for (String line = answers.readLine(); line != null; line = answers.readLine()) {
                if (line.contains("\"answer\":\"done\"")) return line;
                if (line.contains("\"answer\":\"failed\"")) throw new IOException(request + " failed: " + line);
            }
            throw new IOException(request + " was not answered");
        }
    }

    /** Runs another verb of the program to its end, and returns its output. */
    static String run(String... arguments) throws IOException {
        List<String> command = new ArrayList<>(List.of(PROGRAM));
        command.addAll(List.of(arguments));
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String said = new String(process.getInputStream().readAllBytes());
        try {
            if (process.waitFor() != 0) throw new IOException(arguments[0] + " failed: " + said);
        } catch (InterruptedException error) {
            throw new IOException(error);
        }
        return said;
    }
}
