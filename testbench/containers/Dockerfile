# A stand-in for a maker's image of Kafka. Like several real ones, it has no `ps` of procps.
FROM lab/java
ARG RUNS_AS
ARG RELEASE
ARG TOOLS
COPY busybox /busybox/busybox
RUN /busybox/busybox --install -s /busybox
COPY kafka $RELEASE
COPY entry-point.sh /entry-point.sh
RUN mkdir -p /var/lib/kafka/data $RELEASE/logs && chown $RUNS_AS /var/lib/kafka/data $RELEASE/logs $RELEASE/config
# Apache's image has a volume where many old ones have their data.
ARG OWN_VOLUME
VOLUME $OWN_VOLUME
ENV RELEASE=$RELEASE PATH=$TOOLS:/usr/bin:$RELEASE/bin
USER $RUNS_AS
CMD ["/entry-point.sh"]
