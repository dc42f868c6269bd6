"""Starts an image with Testcontainers' Kafka module, in the mode kraft or zookeeper. Prints the
broker's address, and stops it when the input ends."""

import sys

from testcontainers.community.kafka import KafkaContainer

image, mode = sys.argv[1:]
kafka = KafkaContainer(image)
if mode == "kraft":
    kafka.with_kraft()
with kafka:
    print(kafka.get_bootstrap_server(), flush=True)
    sys.stdin.read()
