package org.apache.kafka.controller;

import java.util.List;
import java.util.Map;
import kafka.server.KafkaRaftServer;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.metadata.ConfigRecord;
import org.apache.kafka.common.metadata.PartitionRecord;
import org.apache.kafka.common.metadata.TopicRecord;

/** Has Kafka's controller read min.insync.replicas, as it does to fence a broker. Those classes are not public. */
public final class MinInSync {
    private static final String NAME = "min.insync.replicas";
    private static final String TOPIC = "orders";

    private MinInSync() {}

    /** The arguments are pairs: "topic", "brokers" or "file" for where the value is set, and the value. */
    public static void main(String[] arguments) {
        for (int i = 0; i < arguments.length; i += 2) {
            try {
                System.out.println("minimum: " + read(arguments[i], arguments[i + 1]));
            } catch (NumberFormatException thrown) {
                System.out.println("minimum: throws");
            }
        }
    }

    private static int read(String place, String value) {
        var features = new FeatureControlManager.Builder().build();
        var cluster = new ClusterControlManager.Builder().setFeatureControlManager(features)
            .setBrokerShutdownHandler((id, isClean, records) -> {}).build();
        var configs = new ConfigurationControlManager.Builder().setKafkaConfigSchema(KafkaRaftServer.configSchema())
            .setStaticConfig(place.equals("file") ? Map.of(NAME, value) : Map.of()).build();
        var replication = new ReplicationControlManager.Builder().setFeatureControl(features)
            .setClusterControl(cluster).setConfigurationControl(configs).build();

        var config = new ConfigRecord().setName(NAME).setValue(value);
        if (place.equals("topic")) {
            configs.replay(config.setResourceType(ConfigResource.Type.TOPIC.id()).setResourceName(TOPIC));
        } else if (place.equals("brokers")) {
            configs.replay(config.setResourceType(ConfigResource.Type.BROKER.id()).setResourceName(""));
        }
        Uuid id = Uuid.randomUuid();
        List<Integer> replicas = List.of(0, 1, 2);
        replication.replay(new TopicRecord().setName(TOPIC).setTopicId(id));
        replication.replay(new PartitionRecord().setTopicId(id).setPartitionId(0).setReplicas(replicas).setIsr(replicas));
        return replication.getTopicEffectiveMinIsr(TOPIC);
    }
}
