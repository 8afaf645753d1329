# An image with the static program, its documents, and an empty /tmp. After `cargo xtask dist`: docker build target/dist
FROM scratch
COPY image/ /
ENV PATH=/usr/bin
ENTRYPOINT ["/usr/bin/zk2kraft"]
