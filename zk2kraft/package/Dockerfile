# An image with the static program, its documents, and an empty /tmp. After `cargo xtask dist`: docker build target/dist
FROM scratch
COPY image/ /
ENV PATH=/usr/bin
# Not root. To convert a broker's volume, run it as that volume's owner, with --user.
USER 65532:65532
ENTRYPOINT ["/usr/bin/zk2kraft"]
