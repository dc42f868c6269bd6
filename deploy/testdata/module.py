"""Prints how Testcontainers' Kafka module for Python starts a container, in the mode kraft or
zookeeper. The module is the real one. Its base class, which talks to Docker, is replaced."""

import json
import sys
from unittest.mock import MagicMock

env = {}


class Container:
    _network = None

    def __init__(self, image):
        self.image = image

    def with_env(self, name, value):
        env[name] = str(value)

    def get_container_host_ip(self):
        return "localhost"

    def get_exposed_port(self, port):
        return port

    with_exposed_ports = with_command = start = MagicMock()


for name in "config", "container", "utils", "wait_strategies", "waiting_utils":
    sys.modules["testcontainers.core." + name] = MagicMock(DockerContainer=Container)
from testcontainers.community.kafka import KafkaContainer

image, mode = sys.argv[1:]
kafka = KafkaContainer(image)
if mode == "kraft":
    kafka.with_kraft()
kafka.create_file = MagicMock()
kafka.start()
script = kafka.create_file.call_args.args[0].decode()
json.dump({"Env": env, "Shell": "sh", "Script": script, "Ready": kafka.wait_for.pattern}, sys.stdout)
