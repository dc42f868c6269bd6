# An image for Testcontainers' Kafka module, which starts Apache's image with a script: it needs sh,
# bash and /etc/kafka/docker/run. ottla's own image has no shell.
FROM debian:stable-slim
COPY --from=ottla:0.11.0 /ottla /usr/local/bin/ottla
COPY run /etc/kafka/docker/run
WORKDIR /tmp
USER 65532:65532
CMD ["/etc/kafka/docker/run"]
