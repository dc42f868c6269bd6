"""Reads Iceberg tables with PyIceberg and chdb, which share no Iceberg code.

Each line of the input is a call: READER CATALOG_URL TABLE COLUMN,COLUMN,... FILTER
The output is a line for each row, with tabs between the values, and "exit STATUS".
A question mark after READER makes an error the output of a call that succeeds.
"""
import datetime
import decimal
import os
import re
import sys

import chdb.session
import pyarrow
from pyiceberg.catalog import load_catalog

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
os.chdir("/")  # chdb reads only below its working directory
clickhouse = chdb.session.Session()


def read_pyiceberg(table, columns, where):
    return table.scan(row_filter=where, selected_fields=columns).to_arrow().select(columns)


def read_chdb(table, columns, where):
    """ClickHouse is given the catalog's pointer, and reads all files itself."""
    scheme, path = table.location().split("://")
    pointer = f"SETTINGS iceberg_metadata_file_path='metadata/{os.path.basename(table.metadata_location)}'"
    source = f"icebergLocal('{path}/', {pointer})"
    if scheme == "s3":
        key, secret = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
        source = f"icebergS3('{ENDPOINT}/{path}/', '{key}', '{secret}', {pointer})"
    where = re.sub(r"'(\S+)T(\S+)\+00:00'", r"toDateTime64('\1 \2', 6, 'UTC')", where)
    query = f"SELECT {','.join(columns)} FROM {source} WHERE {where} SETTINGS output_format_arrow_string_as_string=0"
    return pyarrow.ipc.open_file(clickhouse.query(query, "Arrow").bytes()).read_all()


def text(value):
    """Formats a value as MariaDB's client does. Bytes are in hexadecimal unless they are UTF-8."""
    match value:
        case None:
            return "NULL"
        case bytes():
            try:
                return value.decode()
            except UnicodeDecodeError:
                return value.hex().upper()
        case bool():
            return str(value).lower()
        case float():
            return repr(value).removesuffix(".0")
        case decimal.Decimal():
            return f"{value:f}"
        case datetime.datetime():
            return f"{value:%Y-%m-%d %H:%M:%S.%f}"
        case dict():
            return text(list(value.values()))
        case list() | tuple():
            return f"[{','.join(map(text, value))}]"
    return str(value)


for call in sys.stdin:
    reader, url, name, columns, where = call.strip().split(" ", 4)
    try:
        catalog = load_catalog("lake", uri=url, **{"s3.endpoint": ENDPOINT, "s3.region": os.environ["AWS_REGION"]})
        read = {"pyiceberg": read_pyiceberg, "chdb": read_chdb}[reader.removesuffix("?")]
        for row in read(catalog.load_table(name), columns.split(","), where).to_pylist():
            print(*map(text, row.values()), sep="\t")
        print("exit 0", flush=True)
    except Exception as e:
        print(f"{e!r}\nexit {0 if reader.endswith('?') else 1}", flush=True)
