package judge;

import java.lang.reflect.Method;
import java.nio.file.Path;
import java.util.List;
import org.junit.platform.commons.annotation.Testable;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs Apache Kafka's own tests without changes: {@code Main RESULTS CLASS[#METHOD[+METHOD]..]}. */
public final class Main {
    private Main() { }

    public static void main(String[] arguments) throws Exception {
        if (ForeignControllers.isWanted() || BrokerMode.IS_ZOOKEEPER) Graft.install();
        Disturbance.begin();
        var request = LauncherDiscoveryRequestBuilder.request()
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true");
        List<String> names = List.of(arguments[1].split("[#+]"));
        Class<?> type = Class.forName(names.get(0), false, Main.class.getClassLoader());
        if (names.size() == 1) request.selectors(DiscoverySelectors.selectClass(type));
        for (String name : names.subList(1, names.size())) {
            List<Method> methods = AnnotationSupport.findAnnotatedMethods(type, Testable.class, HierarchyTraversalMode.TOP_DOWN).stream()
                .filter(method -> method.getName().equals(name)).toList();
            if (methods.isEmpty()) throw new IllegalArgumentException(type.getName() + " has no test " + name);
            methods.forEach(method -> request.selectors(DiscoverySelectors.selectMethod(type, method)));
        }
        try (Results results = new Results(Path.of(arguments[0]))) {
            LauncherFactory.create().execute(request.build(), results);
        }
        // Brokers leave threads behind, which would keep the virtual machine alive.
        Runtime.getRuntime().halt(0);
    }
}
