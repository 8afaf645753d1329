import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import javax.management.MBeanServerConnection;
import javax.management.ObjectName;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/** Reads a broker's JMX port from each line of its input. It answers with a line that has `CONNECTIONS NAME VERSION` for each client, between tabs. */
public class ConnectedSoftware {
    public static void main(String[] arguments) throws Exception {
        ObjectName pattern = new ObjectName("kafka.server:type=socket-server-metrics,clientSoftwareName=*,*");
        Map<String, MBeanServerConnection> brokers = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String port = input.readLine(); port != null; port = input.readLine()) {
            if (!brokers.containsKey(port)) {
                JMXServiceURL address = new JMXServiceURL("service:jmx:rmi:///jndi/rmi://127.0.0.1:" + port + "/jmxrmi");
                brokers.put(port, JMXConnectorFactory.connect(address).getMBeanServerConnection());
            }
            MBeanServerConnection broker = brokers.get(port);
            List<String> software = new ArrayList<>();
            for (ObjectName bean : broker.queryNames(pattern, null)) {
                // The other listeners are the broker's own and the test's.
                if (bean.getKeyProperty("listener").startsWith("LOGIN_")) {
                    Object connections = broker.getAttribute(bean, "connections");
                    software.add(connections + " " + bean.getKeyProperty("clientSoftwareName") + " " + bean.getKeyProperty("clientSoftwareVersion"));
                }
            }
            System.out.println(String.join("\t", software));
        }
    }
}
