package judge;

import java.nio.file.Path;
import java.util.List;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs Apache Kafka's own tests without changes: {@code Main RESULTS CLASS[#METHOD]..}. */
public final class Main {
    private Main() { }

    public static void main(String[] arguments) throws Exception {
        if (ForeignControllers.isWanted() || BrokerMode.IS_ZOOKEEPER) Graft.install();
        Disturbance.begin();
        var request = LauncherDiscoveryRequestBuilder.request()
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true");
        for (String name : List.of(arguments).subList(1, arguments.length)) {
            request.selectors(name.contains("#") ? DiscoverySelectors.selectMethod(name) : DiscoverySelectors.selectClass(name));
        }
        try (Results results = new Results(Path.of(arguments[0]))) {
            LauncherFactory.create().execute(request.build(), results);
        }
        // Brokers leave threads behind, which would keep the virtual machine alive.
        Runtime.getRuntime().halt(0);
    }
}
