import java.util.*;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.storage.internals.log.LogConfig;

String quoted(String value) {
    return '"' + value.replace("\t", "\\t").replace("\n", "\\n") + '"';
}
String verdict(Runnable check) {
    try { check.run(); return "accepted"; } catch (RuntimeException refused) { return "refused"; }
}

var numbers = List.of("0", "1", "-1", "-2", "-3", "+5", " 7 ", "\t14\n", "13", "9", "10", "17", "18", "23", "-131072", "-131073", "100", "101", "", " ", "1.0", "0x10",
    "1_000", "1e3", "seven", "5 5", "--1", "32767", "32768", "2147483647", "2147483648", "-2147483648", "9223372036854775807", "9223372036854775808");
var doubles = List.of("0", "1", "0.5", ".5", "5.", "1.0001", "-0.1", "1e-3", "1E0", "0.5f", "0.5D", "0.5ff", "f", "NaN", "nan", "Infinity", "-Infinity", "inf", "+0.5", "", "half");
var booleans = List.of("true", "false", "TRUE", "False", " true\t", "yes", "1", "", "truee");
var texts = List.of("", " ", "x", "producer", " gzip ", "GZIP", "none", "CreateTime", "createtime", "LogAppendTime", "3.9", "3.9-IV0", "3.9.1", "3.9.1.7", "3.9-IV9", "3", "3.", "4.0", "4.0-IV0",
    "4.0-IV0.1", "0.10", "0.10.2", "0.10.2.1", "0.8.2", "0.8.2.0", "2.1-IV2", "2.1-IV2.1", "1.0", "5.0", "disabled", "Upgrade", "SASL_SSL", "sasl_ssl", "required");
var lists = List.of("", " ", "delete", "compact", "compact,delete", " compact , delete ", "compact\t,\n delete", "delete,delete", "Compact", "compact,", ",", "a,,b", "keep", "*", "*,*", "0:1", "0:1,1:2",
    "0:1, 1:2 ", "0:1,", "0:", ":1", "0:1:2", "0:1,*", "-1:2", "a:b", "broker", "broker,controller", "classic,share");

void values(String resource, ConfigDef def) {
    var seen = new HashSet<String>();
    for (var key : new TreeMap<>(def.configKeys()).values()) {
        // Of brokers' configs, one of each type with each validator.
        if (resource.equals("broker") && !seen.add(key.type + " " + key.validator)) continue;
        var candidates = switch (key.type) {
            case BOOLEAN -> booleans;
            case INT, SHORT, LONG -> numbers;
            case DOUBLE -> doubles;
            case LIST -> lists;
            case STRING, PASSWORD -> texts;
            case CLASS -> List.of("", " ", "java.lang.String", " java.lang.String ");
        };
        for (var value : candidates) {
            var verdict = verdict(() -> {
                var parsed = ConfigDef.parseType(key.name, value, key.type);
                if (key.validator != null) key.validator.ensureValid(key.name, parsed);
            });
            System.out.println(String.join("\t", resource, key.name, quoted(value), verdict));
        }
    }
}

var server = new kafka.server.KafkaConfig(Map.of("process.roles", "controller", "node.id", "1", "controller.quorum.voters", "1@localhost:9093",
    "controller.listener.names", "C", "listeners", "C://localhost:9093", "listener.security.protocol.map", "C:PLAINTEXT"), false);

Map<String, String> map(String text) {
    var map = new TreeMap<String, String>();
    for (var pair : text.split(";")) if (!pair.isEmpty()) map.put(pair.substring(0, pair.indexOf('=')), pair.substring(pair.indexOf('=') + 1));
    return map;
}
void whole(String before, String after, boolean tiered) {
    var props = new Properties();
    props.putAll(map(after));
    var verdict = verdict(() -> LogConfig.validate(map(before), props, server.extractLogConfigMap(), tiered, false));
    System.out.println(String.join("\t", tiered ? "whole-tiered" : "whole", quoted(before), quoted(after), verdict));
}

System.out.println("resource\tname or before\tvalue or after\tverdict");
values("topic", LogConfig.configDefCopy());
values("broker", kafka.server.KafkaConfig.configDef());
var cases = List.of("", "no.such.config=1", "Retention.ms=1", "retention.ms=soon", "retention.ms=5;cleanup.policy=compact",
    "min.compaction.lag.ms=5", "min.compaction.lag.ms=5;max.compaction.lag.ms=5", "min.compaction.lag.ms=6;max.compaction.lag.ms=5",
    "remote.storage.enable=true", "remote.storage.enable=TRUE", "remote.storage.enable=true;cleanup.policy=compact", "remote.storage.enable=true;cleanup.policy=compact,delete",
    "remote.storage.enable=true;cleanup.policy=", "cleanup.policy=",
    "remote.storage.enable=true;retention.bytes=10;local.retention.bytes=11", "remote.storage.enable=true;retention.bytes=10;local.retention.bytes=10",
    "remote.storage.enable=true;retention.bytes=10;local.retention.bytes=-1", "remote.storage.enable=true;retention.bytes=10;local.retention.bytes=-2",
    "remote.storage.enable=true;retention.bytes=-1;local.retention.bytes=11", "remote.storage.enable=true;retention.bytes=-5;local.retention.bytes=-1",
    "remote.storage.enable=true;retention.ms=10;local.retention.ms=11", "remote.storage.enable=true;retention.ms=10;local.retention.ms=10",
    "remote.storage.enable=true;retention.ms=10;local.retention.ms=-1", "remote.storage.enable=true;retention.ms=10;local.retention.ms=-2",
    "remote.storage.enable=true;retention.ms=-1;local.retention.ms=11", "remote.storage.enable=true;retention.ms=-1;local.retention.ms=-1",
    "remote.storage.enable=true;local.retention.ms=604800000", "remote.storage.enable=true;local.retention.ms=604800001", "retention.bytes=10;local.retention.bytes=11",
    "remote.storage.enable=true;remote.log.copy.disable=true", "remote.storage.enable=true;remote.log.copy.disable=true;retention.ms=10;local.retention.ms=9",
    "remote.storage.enable=true;remote.log.copy.disable=true;retention.ms=10;local.retention.ms=10", "remote.storage.enable=true;remote.log.copy.disable=true;retention.bytes=10;local.retention.bytes=9",
    "remote.storage.enable=true;remote.log.copy.disable=true;local.retention.bytes=9", "remote.log.copy.disable=true", "remote.storage.enable=false",
    "remote.storage.enable=false;remote.log.delete.on.disable=true", "remote.log.delete.on.disable=true");
for (var tiered : List.of(false, true)) for (var after : cases) whole("", after, tiered);
for (var before : List.of("remote.storage.enable=true", "remote.storage.enable=True", "remote.storage.enable= true", "remote.storage.enable=false"))
    for (var after : List.of("", "remote.storage.enable=false", "remote.storage.enable=true", "remote.storage.enable=false;remote.log.delete.on.disable=true", "remote.log.delete.on.disable=true"))
        for (var tiered : List.of(false, true)) whole(before, after, tiered);
/exit
