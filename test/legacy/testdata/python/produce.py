"""produce.py ADDRESS TOPIC RELEASE CODEC writes 100 records in the protocol of a release of Kafka."""

import sys

from kafka import KafkaProducer

address, topic, release, codec = sys.argv[1:]
producer = KafkaProducer(
    bootstrap_servers=address,
    api_version=tuple(map(int, release.split("."))),
    compression_type=None if codec == "none" else codec,
    acks="all",
    linger_ms=100,
    max_in_flight_requests_per_connection=1,
)
sent = [producer.send(topic, key=b"k%d" % i, value=b"v%d" % i) for i in range(100)]
assert [future.get(60).offset for future in sent] == list(range(100))
producer.close()
