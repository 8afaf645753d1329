package zk2kraft;

import java.io.ByteArrayInputStream;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import java.util.Arrays;
import java.util.HashSet;
import java.util.Set;

import javassist.ClassPool;
import javassist.CtClass;
import javassist.LoaderClassPath;
import javassist.bytecode.ConstPool;
import kafka.server.KafkaApis;
import org.apache.kafka.common.requests.DescribeClusterResponse;
import org.apache.kafka.common.requests.MetadataResponse;

/** All changes of Kafka's code. Each adds a call, and none is on the path of a Produce or a Fetch. */
final class KafkaPatch implements ClassFileTransformer {
    private static final Class<?>[] CHANGED = {KafkaApis.class, MetadataResponse.class, DescribeClusterResponse.class};

    private final Set<Class<?>> transformed = new HashSet<>();

    /** Null while Kafka's classes are unchanged. */
    private Instrumentation jvm;

    private static void change(CtClass type) throws Exception {
        if (type.getName().equals(MetadataResponse.class.getName())) {
            String signature = "(ZILjava/util/Collection;Ljava/lang/String;ILjava/util/List;I)Lorg/apache/kafka/common/requests/MetadataResponse;";
            type.getMethod("prepareResponse", signature).insertAfter("zk2kraft.Forwarder.hideControllers($_.data());");
        } else if (type.getName().equals(DescribeClusterResponse.class.getName())) {
            type.getConstructor("(Lorg/apache/kafka/common/message/DescribeClusterResponseData;)V")
                .insertAfter("zk2kraft.Forwarder.hideControllers($1);");
        } else {
            // Kafka 3.1 has renamed this one.
            boolean isOld = type.getDeclaredMethods("handleElectLeaders").length == 0;
            for (String handler : Arrays.asList("handleCreateTopicsRequest", "handleDeleteTopicsRequest", "handleCreatePartitionsRequest",
                    "handleAlterPartitionReassignmentsRequest", "handleListPartitionReassignmentsRequest", "handleUpdateFeatures",
                    "handleAlterUserScramCredentialsRequest", isOld ? "handleElectReplicaLeader" : "handleElectLeaders")) {
                type.getDeclaredMethod(handler).insertBefore("if (zk2kraft.Forwarder.takeForController($0, $1)) return;");
            }
            for (String handler : Arrays.asList("handleAlterConfigsRequest", "handleIncrementalAlterConfigsRequest",
                    "handleAlterClientQuotasRequest", "handleCreateAcls", "handleDeleteAcls")) {
                type.getDeclaredMethod(handler).insertBefore("if (zk2kraft.Forwarder.takeSettings($0, $1)) return;");
            }
            for (String handler : Arrays.asList("handleTopicMetadataRequest", "handleDescribeCluster")) {
                type.getDeclaredMethod(handler).insertBefore("zk2kraft.Forwarder.noteBroker($0);");
            }
            type.getDeclaredMethod("handleTopicMetadataRequest").insertBefore("zk2kraft.ClientCensus.note($1.context());");
        }
    }

    /** Makes each change on a copy, and looks up each method and field of Kafka that the agent uses. */
    static KafkaPatch verify() throws Exception {
        ClassPool pool = createPool();
        for (String name : Arrays.asList("zk2kraft.Forwarder", "zk2kraft.ControllerChannel", "zk2kraft.ClientCensus")) {
            ConstPool constants = pool.get(name).getClassFile().getConstPool();
            for (int index = 1; index < constants.getSize(); index++) {
                resolve(pool, constants, index);
            }
        }
        ControllerChannel.verify();
        ClientCensus.verify();
        for (Class<?> type : CHANGED) {
            change(pool.get(type.getName()));
        }
        return new KafkaPatch();
    }

    private static void resolve(ClassPool pool, ConstPool constants, int index) throws Exception {
        int tag = constants.getTag(index);
        if (tag != ConstPool.CONST_Fieldref && tag != ConstPool.CONST_Methodref && tag != ConstPool.CONST_InterfaceMethodref) {
            return;
        }
        String owner = constants.getClassInfo(constants.getMemberClass(index));
        int member = constants.getMemberNameAndType(index);
        String name = constants.getUtf8Info(constants.getNameAndTypeName(member));
        String descriptor = constants.getUtf8Info(constants.getNameAndTypeDescriptor(member));
        if (owner.startsWith("java.")) {
            return;
        }
        if (tag == ConstPool.CONST_Fieldref) {
            pool.get(owner).getField(name, descriptor);
        } else if (name.equals("<init>")) {
            pool.get(owner).getConstructor(descriptor);
        } else {
            pool.get(owner).getMethod(name, descriptor);
        }
    }

    /** Changes all three classes, or none. */
    void apply(Instrumentation instrumentation) throws Exception {
        if (jvm != null) {
            return;
        }
        jvm = instrumentation;
        transformed.clear();
        jvm.addTransformer(this, true);
        try {
            jvm.retransformClasses(CHANGED);
            if (transformed.size() < CHANGED.length) {
                throw new IllegalStateException("another agent has changed Kafka's classes in a way that this one can't work with");
            }
        } catch (Exception | Error failure) {
            revert();
            throw failure;
        }
    }

    /** Gives the three classes their former code back. */
    void revert() throws Exception {
        if (jvm != null) {
            jvm.removeTransformer(this);
            jvm.retransformClasses(CHANGED);
            jvm = null;
        }
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> redefined, ProtectionDomain domain, byte[] code) {
        if (!Arrays.asList(CHANGED).contains(redefined)) {
            return null;
        }
        try {
            CtClass type = createPool().makeClass(new ByteArrayInputStream(code));
            change(type);
            byte[] changed = type.toBytecode();
            transformed.add(redefined);
            return changed;
        } catch (Exception failure) {
            // Then `apply` finds the class missing from `transformed`.
            return null;
        }
    }

    private static ClassPool createPool() {
        ClassPool pool = new ClassPool();
        pool.appendClassPath(new LoaderClassPath(ClassLoader.getSystemClassLoader()));
        return pool;
    }
}
