# An image for Testcontainers' Kafka modules. They start a broker with a shell script, which calls
# the scripts of Apache's image (Java) or Confluent's (Go, Python, Node). ottla's own image has no shell.
FROM debian:stable-slim
COPY --from=ottla:0.13.0 /ottla /usr/local/bin/ottla
COPY run /etc/kafka/docker/run
COPY bin /usr/local/bin
COPY confluent /etc/confluent/docker
# The modules edit and add files there.
RUN chown -R 65532:65532 /etc/confluent/docker
WORKDIR /tmp
USER 65532:65532
CMD ["/etc/kafka/docker/run"]
