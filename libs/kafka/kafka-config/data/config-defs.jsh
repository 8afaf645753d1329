import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.server.config.ServerTopicConfigSynonyms;

void show(String resource, String mark, Collection<ConfigDef.ConfigKey> keys) {
    for (var key : keys) {
        var text = key.defaultValue == null ? "null" : ConfigDef.convertToString(key.defaultValue, key.type);
        var valid = key.validator == null ? "" : key.validator.toString();
        var synonyms = !resource.equals("topic") ? List.<String>of() : ServerTopicConfigSynonyms.ALL_TOPIC_CONFIG_SYNONYMS
            .getOrDefault(key.name, List.of()).stream().map(synonym -> synonym.name()).collect(Collectors.toList());
        System.out.println(String.join("\t", resource, key.name, key.type.toString(), text.isEmpty() ? "\"\"" : text, valid,
            String.join(",", synonyms), key.internalConfig ? "internal" : mark));
    }
}

System.out.println("resource\tname\ttype\tdefault\tvalid\tsynonyms\tmark");
var topics = new TreeMap<>(org.apache.kafka.storage.internals.log.LogConfig.configDefCopy().configKeys());
var brokers = new TreeMap<>(kafka.server.KafkaConfig.configDef().configKeys());
var dynamic = new TreeMap<>(kafka.server.DynamicConfig.Broker$.MODULE$.configKeys());
dynamic.keySet().removeAll(brokers.keySet());
show("topic", "", topics.values());
show("broker", "", brokers.values());
show("broker", "dynamic", dynamic.values());
/exit
