package twin;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaFilter;

/** Asks a cluster everything that a client can see: the `Survey` of testbench/src/twin/clients.rs. */
final class Survey {
    private final Session session;
    private final Admin admin;
    private final List<String> assigned;
    private final List<String> readable;
    private final List<String> brokers;
    private final Map<String, String> answers = new TreeMap<>();
    private final Map<String, TopicDescription> topics = new TreeMap<>();

    private interface Question {
        void ask() throws Exception;
    }

    Survey(Session session, JsonNode survey) {
        this.session = session;
        admin = session.admin();
        assigned = Session.listOf(survey.get("assigned"), JsonNode::asText);
        readable = Session.listOf(survey.get("readable"), JsonNode::asText);
        brokers = Session.listOf(survey.get("brokers"), JsonNode::asText);
    }

    Map<String, String> ask() {
        ask("nodes", () -> answers.put("cluster: brokers", sortedIds(admin.describeCluster().nodes().get())));
        ask("topics", this::topics);
        ask("configs", this::configs);
        ask("reassignments", () -> admin.listPartitionReassignments().reassignments().get().forEach((partition, it) ->
            put(partition, "reassignment", "adding " + it.addingReplicas() + ", removing " + it.removingReplicas())));
        ask("access control", () -> admin.describeAcls(AclBindingFilter.ANY).values().get().forEach(it -> answers.put("acl: " + it, "exists")));
        ask("quotas", () -> admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get().forEach((entity, values) ->
            values.forEach((key, value) -> answers.put("quota: " + entity.entries() + " " + key, value.toString()))));
        ask("users", () -> admin.describeUserScramCredentials().all().get().forEach((user, it) -> it.credentialInfos().forEach(info ->
            answers.put("user " + user + ": iterations of " + info.mechanism(), "" + info.iterations()))));
        ask("tokens", () -> answers.put("token: owners", admin.describeDelegationToken().delegationTokens().get().stream()
            .map(it -> it.tokenInfo().owner().getName()).sorted().toList().toString()));
        ask("groups", this::groups);
        ask("transactions", () -> admin.listTransactions().all().get().forEach(it ->
            answers.merge("transaction " + it.transactionalId() + ": state", it.state().toString(), Survey::twice)));
        ask("every node", this::everyNode);
        ask("messages", this::messages);
        return answers;
    }

    private void ask(String what, Question question) {
        try {
            question.ask();
        } catch (Exception failure) {
            answers.put("cluster: error for " + what, Session.nameOf(failure));
        }
    }

    private static String sortedIds(Collection<Node> nodes) {
        return nodes.stream().map(Node::id).sorted().toList().toString();
    }

    private void put(TopicPartition partition, String what, Object value) {
        answers.put("topic " + partition.topic() + ": " + what + " of partition " + partition.partition(), value.toString());
    }

    private static boolean hasLeader(org.apache.kafka.common.TopicPartitionInfo partition) {
        return partition.leader() != null && partition.leader().id() >= 0;
    }

    private void topics() throws Exception {
        topics.putAll(admin.describeTopics(admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get()).allTopicNames().get());
        topics.forEach((name, topic) -> {
            answers.put("topic " + name + ": replicas by partition", topic.partitions().stream().map(it -> it.replicas().size()).toList().toString());
            for (var it : assigned.contains(name) ? topic.partitions() : topic.partitions().subList(0, 0)) {
                var partition = new TopicPartition(name, it.partition());
                put(partition, "replicas", it.replicas().stream().map(Node::id).toList());
                put(partition, "leader", hasLeader(it) ? it.leader().id() : -1);
                put(partition, "ISR", sortedIds(it.isr()));
            }
        });
    }

    private void configs() throws Exception {
        List<ConfigResource> resources = new ArrayList<>(List.of(new ConfigResource(ConfigResource.Type.BROKER, "")));
        brokers.forEach(id -> resources.add(new ConfigResource(ConfigResource.Type.BROKER, id)));
        topics.keySet().forEach(name -> resources.add(new ConfigResource(ConfigResource.Type.TOPIC, name)));
        admin.describeConfigs(resources).all().get().forEach((resource, config) -> {
            boolean isTopic = resource.type() == ConfigResource.Type.TOPIC;
            for (ConfigEntry entry : config.entries()) {
                // A broker's other settings have addresses and paths.
                if (isTopic || entry.source().name().startsWith("DYNAMIC")) {
                    String subject = isTopic ? "topic " + resource.name() : "brokers";
                    String question = subject + ": config " + entry.name() + (isTopic ? "" : " of '" + resource.name() + "'");
                    answers.put(question, entry.value() + " from " + entry.source());
                }
            }
        });
    }

    private static String twice(String first, String second) {
        return first + ", and again " + second;
    }

    /** Monitors ask each node that is listed, and programs take the first one for their settings. */
    private void everyNode() throws Exception {
        Set<String> shown = new TreeSet<>();
        for (Node node : admin.describeCluster().nodes().get()) {
            var resource = new ConfigResource(ConfigResource.Type.BROKER, node.idString());
            shown.add("" + (admin.describeConfigs(List.of(resource)).all().get().get(resource).get("num.partitions") != null));
            if (node.id() >= 3000) {
                admin.describeLogDirs(List.of(node.id())).allDescriptions().get().get(node.id()).values().forEach(folder ->
                    folder.replicaInfos().keySet().forEach(it -> put(it, "replica on a controller", node.id())));
            }
        }
        answers.put("cluster: every node shows its settings", shown.toString());
    }

    /** A group without offsets is left out, because any restart of its coordinator may forget it. */
    private void groups() throws Exception {
        Set<String> listed = new HashSet<>();
        for (var group : admin.listConsumerGroups().all().get()) {
            if (!listed.add(group.groupId())) {
                answers.put("cluster: group listed twice", group.groupId());
            }
            admin.listConsumerGroupOffsets(group.groupId()).partitionsToOffsetAndMetadata().get().forEach((partition, it) ->
                put(partition, "offset of group " + group.groupId(), it.offset()));
        }
    }

    private void messages() {
        Map<TopicPartition, List<String>> messages = new HashMap<>();
        for (var topic : topics.values()) {
            topic.partitions().stream().filter(it -> readable.contains(topic.name()) && hasLeader(it))
                .forEach(it -> messages.put(new TopicPartition(topic.name(), it.partition()), new ArrayList<>()));
        }
        if (!messages.isEmpty()) {
            var consumer = session.consumer(Map.of());
            consumer.assign(messages.keySet());
            session.readToTheEnd(consumer).forEach(it -> messages.get(new TopicPartition(it.topic(), it.partition())).add(it.value()));
            messages.forEach((partition, values) -> put(partition, "messages", values));
        }
    }
}
