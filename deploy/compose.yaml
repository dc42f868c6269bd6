# Three nodes on one machine, each a broker and a controller, without authentication:
#
#   docker compose -f deploy/compose.yaml up --wait
#
# Clients on this machine connect to localhost:19092, and other containers to ottla-1:9092.
name: ottla

x-node: &node
  image: "ottla:0.13.0"
  restart: unless-stopped
  stop_grace_period: 1m # time for the controlled shutdown, which transfers leadership
  healthcheck:
    test: [CMD, ottla, broker, ready] # of this node alone
    interval: 5s
    timeout: 15s
    start_period: 1m

x-settings: &settings
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_LISTENERS: INTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093,HOST://0.0.0.0:9094
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_LOG_DIRS: /data/log
  OTTLA_CONSOLE_LISTENER: 0.0.0.0:9644
  # OTTLA_SCHEMA_REGISTRY_LISTENER: 0.0.0.0:8081 # a schema registry for other containers, at http://ottla-1:8081

services:
  ottla-1:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://ottla-1:9092,CONTROLLER://ottla-1:9093,HOST://localhost:19092
    ports: ["127.0.0.1:19092:9094", "127.0.0.1:19644:9644"]
    volumes: ["data-1:/data"]
  ottla-2:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://ottla-2:9092,CONTROLLER://ottla-2:9093,HOST://localhost:29092
    ports: ["127.0.0.1:29092:9094", "127.0.0.1:29644:9644"]
    volumes: ["data-2:/data"]
  ottla-3:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://ottla-3:9092,CONTROLLER://ottla-3:9093,HOST://localhost:39092
    ports: ["127.0.0.1:39092:9094", "127.0.0.1:39644:9644"]
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
