"""Writes records.json: keys and values as Confluent's serialisers make them, and the answers of
the registry about their schemas. What they must read as stands in registry_test.go.

    pip install 'confluent-kafka[avro,json,protobuf,schemaregistry]==2.16.2' grpcio-tools
    python make.py > records.json
"""

import base64
import datetime
import decimal
import json
import os
import tempfile
import uuid

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.confluent import meta_pb2  # noqa: F401, order.proto imports it
from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import any_pb2, descriptor_pb2, descriptor_pool, duration_pb2, message_factory, struct_pb2, timestamp_pb2, wrappers_pb2  # noqa: F401
from google.type import date_pb2, timeofday_pb2  # noqa: F401
from grpc_tools import protoc

here = os.path.dirname(os.path.abspath(__file__))
client = SchemaRegistryClient.new_client({"url": "mock://"})
records = []


def add(name, serializer, value, field=MessageField.VALUE):
    """Adds a key or value to the records, under a name for the test."""
    headers = []
    data = serializer(value, SerializationContext(name, field, headers))
    records.append({"name": name, "field": field, "data": base64.b64encode(data).decode(),
                    "headers": {k: base64.b64encode(v).decode() for k, v in headers}})


def avro(schema, references=(), **conf):
    return AvroSerializer(client, Schema(json.dumps(schema), "AVRO", list(references)), conf=conf or None)


def record(name, *fields):
    return {"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields]}


def logical(kind, name, **more):
    return {"type": kind, "logicalType": name, **more}


# ---- Avro ----
address = record("shop.Address", ("city", "string"))
client.register_schema("address", Schema(json.dumps(address), "AVRO"))

plain = record(
    "shop.Plain", ("none", "null"), ("yes", "boolean"), ("int", "int"), ("long", "long"), ("least", "long"), ("float", "float"), ("double", "double"),
    ("nan", "double"), ("bytes", "bytes"), ("string", "string"), ("enum", {"type": "enum", "name": "Size", "symbols": ["S", "M", "L"]}),
    ("fixed", {"type": "fixed", "name": "Four", "size": 4}), ("array", {"type": "array", "items": "int"}), ("map", {"type": "map", "values": "long"}),
    ("union", ["null", "string", "long"]), ("absent", ["null", "string"]), ("size", "Size"), ("next", ["null", "Plain"]))
value = {
    "none": None, "yes": True, "int": -7, "long": 9007199254740993, "least": -2**63, "float": 0.1, "double": 1e300, "nan": float("nan"), "bytes": b"\x00\xff",
    "string": "a<b> \"é\" \n", "enum": "M", "fixed": b"abcd", "array": [1, 2, 3], "map": {"a": 1}, "union": 5, "absent": None, "size": "L", "next": None}
add("avro plain", avro(plain), {**value, "next": {**value, "int": 8}})

times = record(
    "shop.Logical", ("price", logical("bytes", "decimal", precision=10, scale=2)), ("debt", logical("bytes", "decimal", precision=10, scale=3)),
    ("wide", {"type": "fixed", "name": "Wide", "size": 16, "logicalType": "decimal", "precision": 30, "scale": 0}), ("id", logical("string", "uuid")),
    ("day", logical("int", "date")), ("time", logical("int", "time-millis")), ("time_us", logical("long", "time-micros")), ("at", logical("long", "timestamp-millis")),
    ("at_us", logical("long", "timestamp-micros")), ("local", logical("long", "local-timestamp-millis")), ("local_us", logical("long", "local-timestamp-micros")),
    ("span", {"type": "fixed", "name": "Span", "size": 12, "logicalType": "duration"}), ("unknown", logical("long", "parsecs")))
at = datetime.datetime(2026, 12, 24, 18, 30, 5, 123456, tzinfo=datetime.timezone.utc)
add("avro logical", avro(times), {
    "price": decimal.Decimal("12.30"), "debt": decimal.Decimal("-0.005"), "wide": decimal.Decimal("123456789012345678901234567890"),
    "id": uuid.UUID("12345678-1234-5678-1234-567812345678"), "day": datetime.date(2026, 12, 24), "time": datetime.time(18, 30, 5), "time_us": datetime.time(18, 30, 5, 123456),
    "at": at, "at_us": at, "local": at.replace(tzinfo=None), "local_us": at.replace(tzinfo=None),
    "span": b"\x01\x00\x00\x00\x02\x00\x00\x00\xbb\x0b\x00\x00", "unknown": 3})

add("avro reference", avro(record("shop.Customer", ("name", "string"), ("home", "shop.Address")), [SchemaReference("shop.Address", "address", 1)]),
    {"name": "Ada", "home": {"city": "London"}})
add("avro string", avro({"type": "string"}), "4711", MessageField.KEY)
add("avro long", avro({"type": "long"}), 4711, MessageField.KEY)
add("avro bytes", avro({"type": "bytes"}), b"as they are")
add("avro header", avro({"type": "long"}, **{"schema.id.serializer": header_schema_id_serializer}), 4712)
add("avro key header", avro({"type": "int"}, **{"schema.id.serializer": header_schema_id_serializer}), 4713, MessageField.KEY)

# ---- JSON Schema ----
person = {"$schema": "http://json-schema.org/draft-07/schema#", "title": "Person", "type": "object", "properties": {"id": {"type": "integer"}}}
add("json", JSONSerializer(json.dumps(person), client), {"id": 9007199254740993, "name": "Ada"})

# ---- Protobuf ----
pool = descriptor_pool.Default()
files = ["common.proto", "order.proto", "old.proto"]
with tempfile.NamedTemporaryFile() as out:
    if protoc.main(["", f"-I{here}", f"-I{here}/../protos", f"-I{os.path.dirname(protoc.__file__)}/_proto", f"--descriptor_set_out={out.name}", *files]):
        raise SystemExit("protoc failed")
    for f in descriptor_pb2.FileDescriptorSet.FromString(out.read()).file:
        pool.AddSerializedFile(f.SerializeToString())


def message(name):
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


def protobuf(kind, **conf):
    return ProtobufSerializer(kind, client, {"use.deprecated.format": False, **conf})


Order, Money = message("shop.Order"), message("shop.Money")
order = Order(
    a_double=0.1, a_float=0.1, an_int32=-1, an_int64=-2**63, a_uint32=2**32 - 1, a_uint64=2**64 - 1, a_sint32=-2, a_sint64=-3, a_fixed32=4, a_fixed64=5,
    a_sfixed32=-6, a_sfixed64=-7, a_bool=True, a_string="é", some_bytes=b"\x00\xff", state=1, price=Money(currency="EUR", units=9007199254740993), packed=[1, -2, 3],
    unpacked=[4, 5], prices=[Money(units=1), Money()], by_name={"a": Money(units=2)}, by_number={-1: True}, right=0, maybe=0, wrapped=wrappers_pb2.StringValue(value="w"),
    amount=decimal_pb2.Decimal(value=(-1230).to_bytes(2, "big", signed=True), precision=5, scale=2), day=date_pb2.Date(year=2026, month=12, day=24),
    time=timeofday_pb2.TimeOfDay(hours=18, minutes=30), parent=Order())
order.at.FromDatetime(at)
order.took.FromMilliseconds(-1500)
order.free.update({"a": [1, None, {"b": "c"}]})
order.any.Pack(Money(units=3))
add("protobuf", protobuf(Order), order)
add("protobuf empty", protobuf(Order), Order())
add("protobuf nested", protobuf(message("shop.Outer.Second")), message("shop.Outer.Second")(name="inner"))
add("protobuf header", protobuf(Money, **{"schema.id.serializer": header_schema_id_serializer}), Money(units=5))
Old = message("Old")
add("protobuf old", protobuf(Old), Old(id=1, item=[Old.Item(count=2), Old.Item()]))


# ---- What the registry answers ----
def answer(registered):
    """Returns a schema as registries do. They parse the descriptors that Python's client registers, and answer with text."""
    s = registered.schema
    text = s.schema_str
    if s.schema_type == "PROTOBUF":
        text = open(f"{here}/{descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(text)).name}").read()
    body = {"id": registered.schema_id, "guid": registered.guid, "subject": registered.subject, "version": registered.version, "schema": text}
    if s.schema_type != "AVRO":
        body["schemaType"] = s.schema_type
    if s.references:
        body["references"] = [{"name": r.name, "subject": r.subject, "version": r.version} for r in s.references]
    return body


print(json.dumps({"schemas": [answer(r) for r in client._store.schema_id_index.values()], "records": records}, indent=1, ensure_ascii=False))
