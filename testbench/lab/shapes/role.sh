# What the role in testbench/lab/role installs, for `month-after`. As real ones do, it waits for ZooKeeper at an address that is in a
# variable, and has a link into the release. It is scraped by PROMETHEUS.
prepare kafka /etc/kafka/server.properties
ln -sf /opt/kafka/config/log4j.properties /etc/kafka/log4j.properties
cp /srv/lab/exporter.yml /etc/kafka
echo PEER=zk1:2181 >/etc/default/kafka
install /dev/stdin /usr/local/bin/wait-for <<'END'
#!/bin/bash
until : <"/dev/tcp/${1/://}"; do sleep 1; done
END
# shellcheck disable=SC2016 # systemd expands it.
unit '[Service]' User=kafka Restart=on-failure SuccessExitStatus=143 EnvironmentFile=-/etc/default/kafka \
    Environment={LOG_DIR=/var/log/kafka,KAFKA_HEAP_OPTS=-Xmx384m,KAFKA_LOG4J_OPTS=-Dlog4j.configuration=file:/etc/kafka/log4j.properties} \
    "Environment=KAFKA_OPTS=$EXPORTER" 'ExecStartPre=/usr/local/bin/wait-for ${PEER}' "ExecStart=$START $CONFIG"
