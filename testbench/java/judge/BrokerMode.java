package judge;

import kafka.server.QuorumTestHarness;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Selects the runs of Kafka's tests whose brokers are in the wanted mode: KRaft mode, or ZooKeeper mode. */
public final class BrokerMode implements ExecutionCondition, BeforeEachCallback, AfterEachCallback {
    static final boolean IS_ZOOKEEPER = Boolean.getBoolean("judge.zookeeper");
    /** Whether the class is listed as a whole, because all its tests have the same brokers, which are refused. */
    private static final boolean IS_REFUSAL_EXPECTED = Boolean.getBoolean("judge.refused");

    @Override public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        String id = context.getUniqueId(), name = context.getDisplayName();
        boolean isOneRun = context.getTestMethod().isPresent()
            && (!id.contains("[test-template:") || id.contains("[test-template-invocation:"));
        boolean hasHarness = context.getTestClass().filter(QuorumTestHarness.class::isAssignableFrom).isPresent();
        boolean isZooKeeper = hasHarness ? !name.contains("quorum=kraft") : name.contains("Type=ZK");
        if (!isOneRun || isZooKeeper == IS_ZOOKEEPER) return ConditionEvaluationResult.enabled("");
        return ConditionEvaluationResult.disabled("the other mode");
    }

    /** One refusal shows that the reason still holds; a hundred would take ten minutes. */
    @Override public void beforeEach(ExtensionContext context) {
        if (IS_REFUSAL_EXPECTED && Takeover.hasBeenRefused()) throw new IllegalStateException("the brokers of the test before were refused");
        boolean isTurnedOff = context.getRequiredTestInstance() instanceof QuorumTestHarness harness && harness.zkAclsEnabled().contains(false);
        TakeoverSettings.harnessSecuresZnodes = !isTurnedOff;
    }

    @Override public void afterEach(ExtensionContext context) {
        if (!IS_ZOOKEEPER) return;
        boolean hasFailed = context.getExecutionException().isPresent();
        // A test without a broker says nothing about a controller, so it must not count as passed.
        Assumptions.assumeTrue(Takeover.end(hasFailed), "it starts no broker");
    }
}
