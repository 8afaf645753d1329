# This machine is a member of ZooKeeper, which runs from the old release. lab.sh gives this shape to the first three by itself.
mkdir -p /var/lib/zookeeper && echo "$ID" >/var/lib/zookeeper/myid
printf '%s\n' dataDir=/var/lib/zookeeper clientPort=2181 admin.enableServer=false initLimit=20 syncLimit=10 quorumListenOnAllIPs=true \
    server.1=broker1:2888:3888 server.2=broker2:2888:3888 server.3=broker3:2888:3888 >"$RELEASE/config/zookeeper.properties"
SERVICE=zookeeper unit '[Service]' Environment=LOG_DIR=/var/log/zookeeper "ExecStart=$RELEASE/bin/zookeeper-server-start.sh $RELEASE/config/zookeeper.properties"
systemctl enable --quiet --now zookeeper
