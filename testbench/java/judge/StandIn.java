package judge;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import kafka.server.metadata.KRaftMetadataCache;
import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.IncrementalAlterConfigsRequestData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.CreateAclsResponse;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeQuorumRequest;
import org.apache.kafka.common.requests.DescribeQuorumResponse;
import org.apache.kafka.common.requests.IncrementalAlterConfigsRequest;
import org.apache.kafka.common.requests.IncrementalAlterConfigsResponse;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.ReplicatedLog;
import org.apache.kafka.server.ControllerRequestCompletionHandler;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import org.mockito.Mockito;
import org.mockito.invocation.InvocationOnMock;

/**
 * Replaces the controller's Java object in tests. The few calls that they need are answered from outside, by a broker or
 * with a request. Calls that access the controller's internals fail: {@value #WHITE_BOX}.
 */
final class StandIn {
    static final String WHITE_BOX = "looks into the controller's own Java objects";
    private static final TopicPartition METADATA = new TopicPartition("__cluster_metadata", 0);
    private static final long PATIENCE_SECONDS = 60;

    private final ForeignControllers controller;
    private final Properties given;
    private KafkaConfig config;

    StandIn(ForeignControllers controller, Properties given) {
        this.controller = controller;
        this.given = given;
    }

    ControllerServer server() {
        SocketServer sockets = mock(SocketServer.class, Map.of("boundPort", call -> controller.port));
        ReplicatedLog log = mock(ReplicatedLog.class, Map.of("endOffset", call -> new LogOffsetMetadata(endOffset())));
        KafkaRaftManager<?> raft = mock(KafkaRaftManager.class, Map.of(
            "replicatedLog", call -> log,
            "leaderAndEpoch", call -> new LeaderAndEpoch(OptionalInt.of(controller.nodeId), 1)));
        Controller decisions = mock(Controller.class, Map.of(
            "isActive", call -> true,
            "findAllTopicIds", call -> CompletableFuture.completedFuture(new HashMap<>(topicIds())),
            "findTopicIds", call -> CompletableFuture.completedFuture(topicIds(call.getArgument(1))),
            "incrementalAlterConfigs", call -> alterConfigs(call.getArgument(1), call.getArgument(2))));
        Authorizer authorizer = mock(Authorizer.class, Map.of(
            "acls", call -> informed().authorizer().get().acls(call.getArgument(0)),
            "createAcls", call -> createAcls(call.getArgument(1)),
            "deleteAcls", call -> deleteAcls(call.getArgument(1))));
        return mock(ControllerServer.class, Map.of(
            "socketServer", call -> sockets,
            "raftManager", call -> raft,
            "controller", call -> decisions,
            "authorizer", call -> scala.Option.apply(authorizer),
            "config", call -> config(),
            // Brokers read the same quotas from the log.
            "quotaManagers", call -> informed().quotaManagers(),
            "shutdown", call -> {
                controller.stop();
                return null;
            },
            "awaitShutdown", call -> null));
    }

    @SuppressWarnings("unchecked")
    static <T> T mock(Class<?> type, Map<String, Function<InvocationOnMock, Object>> known) {
        return (T) Mockito.mock(type, call -> {
            String name = call.getMethod().getName();
            if (known.containsKey(name)) return known.get(name).apply(call);
            if (name.equals("toString")) return "a stand-in for " + type.getSimpleName();
            throw new UnsupportedOperationException(WHITE_BOX + ": " + type.getSimpleName() + "." + name);
        });
    }

    private synchronized KafkaConfig config() {
        if (config == null) {
            Properties properties = new Properties();
            properties.putAll(given);
            properties.setProperty("process.roles", "controller");
            properties.setProperty("node.id", "" + controller.nodeId);
            properties.setProperty("controller.listener.names", "CONTROLLER");
            properties.setProperty("listeners", "CONTROLLER://localhost:0");
            properties.setProperty("listener.security.protocol.map", "CONTROLLER:PLAINTEXT");
            properties.setProperty("controller.quorum.voters", controller.nodeId + "@localhost:" + controller.port);
            config = new KafkaConfig(properties);
        }
        return config;
    }

    /** The end of the metadata log, exclusive. */
    private long endOffset() {
        DescribeQuorumResponse answer = ask(new DescribeQuorumRequest.Builder(DescribeQuorumRequest.singletonRequest(METADATA)));
        return answer.data().topics().get(0).partitions().get(0).highWatermark();
    }

    static boolean isRunning(KafkaBroker broker) {
        return broker.brokerState() == BrokerState.RUNNING;
    }

    private BrokerServer broker() {
        for (KafkaBroker one : controller.brokers) {
            if (one instanceof BrokerServer broker && isRunning(broker)) return broker;
        }
        throw new IllegalStateException("there is no running broker");
    }

    /** Waits for a broker that has read the whole log. */
    private BrokerServer informed() {
        long last = endOffset() - 1, until = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE_SECONDS);
        BrokerServer broker = broker();
        while (broker.sharedServer().loader().lastAppliedOffset() < last) {
            if (System.nanoTime() > until) throw new IllegalStateException("a broker does not read the metadata log up to " + last);
            Thread.onSpinWait();
        }
        return broker;
    }

    private Map<String, Uuid> topicIds() {
        return ((KRaftMetadataCache) informed().metadataCache()).topicNamesToIds();
    }

    private Map<String, ResultOrError<Uuid>> topicIds(Collection<String> names) {
        Map<String, Uuid> known = topicIds();
        Map<String, ResultOrError<Uuid>> found = new HashMap<>();
        for (String name : names) {
            Uuid id = known.get(name);
            found.put(name, id == null ? new ResultOrError<>(Errors.UNKNOWN_TOPIC_OR_PARTITION, null) : new ResultOrError<>(id));
        }
        return found;
    }

    private Object alterConfigs(Map<ConfigResource, Map<String, Map.Entry<AlterConfigOp.OpType, String>>> changes, boolean validateOnly) {
        var data = new IncrementalAlterConfigsRequestData().setValidateOnly(validateOnly);
        changes.forEach((resource, operations) -> {
            var one = new IncrementalAlterConfigsRequestData.AlterConfigsResource()
                .setResourceType(resource.type().id()).setResourceName(resource.name());
            operations.forEach((name, operation) -> one.configs().add(new IncrementalAlterConfigsRequestData.AlterableConfig()
                .setName(name).setConfigOperation(operation.getKey().id()).setValue(operation.getValue())));
            data.resources().add(one);
        });
        IncrementalAlterConfigsResponse answer = ask(new IncrementalAlterConfigsRequest.Builder(data));
        return CompletableFuture.completedFuture(IncrementalAlterConfigsResponse.fromResponseData(answer.data()));
    }

    private List<CompletionStage<AclCreateResult>> createAcls(List<AclBinding> bindings) {
        var data = new CreateAclsRequestData();
        bindings.forEach(binding -> data.creations().add(CreateAclsRequest.aclCreation(binding)));
        CreateAclsResponse answer = ask(new CreateAclsRequest.Builder(data));
        List<CompletionStage<AclCreateResult>> results = new ArrayList<>();
        answer.results().forEach(it -> results.add(CompletableFuture.completedFuture(it.errorCode() == 0
            ? AclCreateResult.SUCCESS : new AclCreateResult(Errors.forCode(it.errorCode()).exception(it.errorMessage())))));
        return results;
    }

    private List<CompletionStage<AclDeleteResult>> deleteAcls(List<AclBindingFilter> filters) {
        var data = new DeleteAclsRequestData();
        filters.forEach(filter -> data.filters().add(DeleteAclsRequest.deleteAclsFilter(filter)));
        DeleteAclsResponse answer = ask(new DeleteAclsRequest.Builder(data));
        List<CompletionStage<AclDeleteResult>> results = new ArrayList<>();
        answer.filterResults().forEach(it -> results.add(CompletableFuture.completedFuture(it.errorCode() != 0
            ? new AclDeleteResult(Errors.forCode(it.errorCode()).exception(it.errorMessage()))
            : new AclDeleteResult(it.matchingAcls().stream()
                .map(match -> new AclDeleteResult.AclBindingDeleteResult(DeleteAclsResponse.aclBinding(match))).toList()))));
        return results;
    }

    /** Sends a request to the controller over a broker's own connection. */
    @SuppressWarnings("unchecked")
    private <T extends AbstractResponse> T ask(AbstractRequest.Builder<?> request) {
        var answer = new CompletableFuture<ClientResponse>();
        broker().clientToControllerChannelManager().sendRequest(request, new ControllerRequestCompletionHandler() {
            @Override public void onTimeout() {
                answer.completeExceptionally(new TimeoutException("the controller does not answer"));
            }

            @Override public void onComplete(ClientResponse response) {
                answer.complete(response);
            }
        });
        try {
            ClientResponse response = answer.get(PATIENCE_SECONDS, TimeUnit.SECONDS);
            if (response.responseBody() == null) throw new IllegalStateException("no answer: " + response);
            return (T) response.responseBody();
        } catch (InterruptedException | ExecutionException | TimeoutException error) {
            throw new IllegalStateException(error);
        }
    }
}
