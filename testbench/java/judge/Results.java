package judge;

import java.io.IOException;
import java.io.PrintWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.support.descriptor.ClassSource;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * Writes a line for each test as soon as it has ended, separated by tabs: class, method, parameters, result,
 * milliseconds, reason, and the messages whose wording differed from the expected one.
 */
final class Results implements TestExecutionListener, AutoCloseable {
    private final PrintWriter out;
    private final Map<String, Long> started = new ConcurrentHashMap<>();

    Results(Path file) throws IOException {
        out = new PrintWriter(Files.newBufferedWriter(file), true);
    }

    @Override public void executionStarted(TestIdentifier test) {
        started.put(test.getUniqueId(), System.nanoTime());
    }

    @Override public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        boolean passed = result.getStatus() == TestExecutionResult.Status.SUCCESSFUL;
        // Report a class only if it failed before its tests began.
        if (test.isTest() || !passed) {
            String outcome = switch (result.getStatus()) {
                case SUCCESSFUL -> "passed";
                case ABORTED -> "skipped";
                case FAILED -> "failed";
            };
            write(test, outcome, result.getThrowable().map(Results::reason).orElse(""));
        }
    }

    @Override public void executionSkipped(TestIdentifier test, String reason) {
        write(test, "skipped", reason);
    }

    private void write(TestIdentifier test, String outcome, String reason) {
        long began = started.getOrDefault(test.getUniqueId(), System.nanoTime());
        TestSource source = test.getSource().orElse(null);
        String type = source instanceof MethodSource method ? method.getClassName() : source instanceof ClassSource it ? it.getClassName() : "";
        String method = source instanceof MethodSource it ? it.getMethodName() : "";
        String millis = Long.toString((System.nanoTime() - began) / 1_000_000);
        out.println(String.join("\t", type, method, line(test.getDisplayName()), outcome, millis, line(reason), line(Wording.noted())));
    }

    /** The error, its first cause, and the lines of the test that it came from. */
    private static String reason(Throwable thrown) {
        Throwable cause = thrown;
        while (cause.getCause() != null && cause.getCause() != cause) cause = cause.getCause();
        String lines = Stream.of(thrown.getStackTrace()).filter(frame -> frame.getClassName().endsWith("Test")).limit(2)
            .map(frame -> frame.getFileName() + ":" + frame.getLineNumber()).collect(Collectors.joining(" "));
        return (lines.isEmpty() ? "" : lines + ": ") + (cause == thrown ? thrown.toString() : thrown + ", since " + cause);
    }

    private static String line(String text) {
        return text.replaceAll("\\s+", " ").strip();
    }

    @Override public void close() {
        out.close();
    }
}
