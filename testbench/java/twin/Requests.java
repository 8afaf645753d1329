package twin;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.*;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;

/** Sends one `Request` of testbench/src/twin/request.rs. The answer begins with OK; errors are thrown. */
record Requests(Session session, JsonNode request) {
    String send() throws Throwable {
        switch (text("kind")) {
            case "create_topic" -> { return createTopic(); }
            case "delete_topic" -> admin().deleteTopics(List.of(text("topic"))).all().get();
            case "add_partitions" -> addPartitions();
            case "reassign" -> reassign();
            case "elect_leader" -> electLeader();
            case "move_replica" -> moveReplica();
            case "delete_records" -> deleteRecords();
            case "alter_config" -> alterConfig();
            case "alter_acl" -> { return alterAcl(); }
            case "alter_quota" -> alterQuota();
            case "alter_password" -> alterPassword();
            case "create_token" -> admin().createDelegationToken().delegationToken().get();
            case "alter_tokens" -> { return alterTokens(); }
            case "produce" -> produce();
            case "fence_producer" -> admin().fenceProducers(List.of(text("transactional_id"))).all().get();
            case "consume" -> { return consume(); }
            case "alter_offset" -> alterOffset();
            case "delete_group" -> admin().deleteConsumerGroups(List.of(text("group"))).all().get();
            default -> throw new IllegalArgumentException(request.toString());
        }
        return "OK";
    }

    private Admin admin() {
        return session.admin();
    }

    private String text(String field) {
        return request.hasNonNull(field) ? request.get(field).asText() : null;
    }

    private TopicPartition partition() {
        return new TopicPartition(text("topic"), request.get("partition").asInt());
    }

    private static List<Integer> brokers(JsonNode ids) {
        return Session.listOf(ids, JsonNode::asInt);
    }

    private List<List<Integer>> assignment() {
        return Session.listOf(request.get("assignment"), Requests::brokers);
    }

    private String createTopic() throws Exception {
        Map<Integer, List<Integer>> assignment = new TreeMap<>();
        assignment().forEach(replicas -> assignment.put(assignment.size(), replicas));
        var partitions = Optional.ofNullable(text("partitions")).map(Integer::valueOf);
        var factor = Optional.ofNullable(text("replication_factor")).map(Short::valueOf);
        String name = text("topic");
        NewTopic topic = assignment.isEmpty() ? new NewTopic(name, partitions, factor) : new NewTopic(name, assignment);
        Map<String, String> configs = new HashMap<>();
        request.get("configs").fields().forEachRemaining(it -> configs.put(it.getKey(), it.getValue().asText()));
        var options = new CreateTopicsOptions().validateOnly(request.get("validate_only").asBoolean());
        var created = admin().createTopics(List.of(topic.configs(configs)), options);
        created.all().get();
        try {
            return "OK: " + created.numPartitions(name).get() + " partitions, " + created.replicationFactor(name).get() + " replicas";
        } catch (ExecutionException hidden) {
            return "OK: " + Session.nameOf(hidden);
        }
    }

    private void addPartitions() throws Exception {
        int total = request.get("total").asInt();
        var added = assignment().isEmpty() ? NewPartitions.increaseTo(total) : NewPartitions.increaseTo(total, assignment());
        admin().createPartitions(Map.of(text("topic"), added)).all().get();
    }

    private void reassign() throws Exception {
        var target = Optional.of(brokers(request.get("replicas"))).filter(it -> !it.isEmpty()).map(NewPartitionReassignment::new);
        admin().alterPartitionReassignments(Map.of(partition(), target)).all().get();
    }

    private void electLeader() throws Throwable {
        var type = request.get("unclean").asBoolean() ? ElectionType.UNCLEAN : ElectionType.PREFERRED;
        admin().electLeaders(type, Set.of(partition())).all().get();
    }

    private void moveReplica() throws Exception {
        var replica = new TopicPartitionReplica(text("topic"), partition().partition(), request.get("broker").asInt());
        admin().alterReplicaLogDirs(Map.of(replica, text("directory"))).all().get();
    }

    private void deleteRecords() throws Exception {
        admin().deleteRecords(Map.of(partition(), RecordsToDelete.beforeOffset(request.get("before").asLong()))).all().get();
    }

    @SuppressWarnings("deprecation")
    private void alterConfig() throws Exception {
        var resource = new ConfigResource(ConfigResource.Type.valueOf(text("resource")), text("name"));
        var entry = new ConfigEntry(text("key"), text("value"));
        if (text("operation").equals("REPLACE")) {
            admin().alterConfigs(Map.of(resource, new Config(List.of(entry)))).all().get();
        } else {
            var operation = new AlterConfigOp(entry, AlterConfigOp.OpType.valueOf(text("operation")));
            admin().incrementalAlterConfigs(Map.of(resource, List.of(operation))).all().get();
        }
    }

    private String alterAcl() throws Exception {
        var pattern = new ResourcePattern(ResourceType.valueOf(text("resource")), text("name"), PatternType.valueOf(text("pattern")));
        var operation = AclOperation.valueOf(text("operation"));
        var entry = new AccessControlEntry(text("principal"), "*", operation, AclPermissionType.valueOf(text("permission")));
        var binding = new AclBinding(pattern, entry);
        if (request.get("remove").asBoolean()) {
            return "OK: " + admin().deleteAcls(List.of(binding.toFilter())).all().get().size() + " removed";
        }
        admin().createAcls(List.of(binding)).all().get();
        return "OK";
    }

    private void alterQuota() throws Exception {
        var entity = new ClientQuotaEntity(Collections.singletonMap(text("entity"), text("name")));
        var change = new ClientQuotaAlteration.Op(text("key"), text("value") == null ? null : Double.valueOf(text("value")));
        admin().alterClientQuotas(List.of(new ClientQuotaAlteration(entity, List.of(change)))).all().get();
    }

    private void alterPassword() throws Exception {
        var mechanism = ScramMechanism.valueOf(text("mechanism"));
        var info = new ScramCredentialInfo(mechanism, request.get("iterations").asInt());
        UserScramCredentialAlteration change = text("password") == null
            ? new UserScramCredentialDeletion(text("user"), mechanism)
            : new UserScramCredentialUpsertion(text("user"), info, text("password"));
        admin().alterUserScramCredentials(List.of(change)).all().get();
    }

    private String alterTokens() throws Exception {
        var tokens = admin().describeDelegationToken().delegationTokens().get();
        Set<String> errors = new TreeSet<>();
        for (var token : tokens) {
            try {
                (request.get("expire").asBoolean()
                    ? admin().expireDelegationToken(token.hmac()).expiryTimestamp()
                    : admin().renewDelegationToken(token.hmac()).expiryTimestamp()).get();
            } catch (ExecutionException refusal) {
                errors.add(Session.nameOf(refusal));
            }
        }
        return "OK: " + tokens.size() + " tokens, errors " + errors;
    }

    private void produce() throws Exception {
        String id = text("transactional_id");
        var producer = session.producer(id == null ? Map.of() : Map.of("transactional.id", id));
        try {
            if (id != null) {
                producer.initTransactions();
                producer.beginTransaction();
            }
            // One at a time, so that the first error ends the request.
            for (String message : Session.listOf(request.get("messages"), JsonNode::asText)) {
                producer.send(new ProducerRecord<>(text("topic"), partition().partition(), message, message)).get();
            }
        } catch (ExecutionException failure) {
            if (id != null && failure.getCause() instanceof RetriableException) {
                producer.abortTransaction();
            }
            // Which error the last retry gets depends on timing.
            throw failure.getCause() instanceof RetriableException ? new TimeoutException() : failure;
        }
        if (id != null && request.get("abort").asBoolean()) {
            producer.abortTransaction();
        } else if (id != null) {
            producer.commitTransaction();
        }
    }

    private String consume() {
        var consumer = session.consumer(Map.of("group.id", text("group")));
        consumer.subscribe(List.of(text("topic")));
        var read = session.readToTheEnd(consumer);
        Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
        read.forEach(it -> next.put(new TopicPartition(it.topic(), it.partition()), new OffsetAndMetadata(it.offset() + 1)));
        consumer.commitSync(next);
        return "OK: " + read.size() + " messages";
    }

    private void alterOffset() throws Exception {
        Future<Void> done = text("offset") == null
            ? admin().deleteConsumerGroupOffsets(text("group"), Set.of(partition())).all()
            : admin().alterConsumerGroupOffsets(text("group"), Map.of(partition(), new OffsetAndMetadata(request.get("offset").asLong()))).all();
        done.get();
    }
}
