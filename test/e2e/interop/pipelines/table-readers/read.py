"""Reads and changes Iceberg tables with PyIceberg, chdb and DuckDB, which share no Iceberg code.

Each line of the input is a call: ACTION CATALOG_URL TABLE COLUMN,COLUMN,... FILTER
The output is a line for each row, with tabs between the values, and "exit STATUS".
A question mark after ACTION makes an error the output of a call that succeeds.
"""
import datetime
import decimal
import os
import re
import sys
from importlib import resources

import chdb.session
import duckdb
import pyarrow
from pyiceberg.catalog import load_catalog

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
KEY, SECRET, REGION = (os.environ["AWS_" + name] for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "REGION"))
os.chdir("/")  # chdb reads only below its working directory
clickhouse = chdb.session.Session()
duck = duckdb.connect(config={"autoinstall_known_extensions": False, "extension_directory": sys.argv[1], "threads": 1})
for extension in "httpfs", "avro", "iceberg":
    duck.install_extension(str(next(resources.files("duckdb_extension_" + extension).rglob("*.duckdb_extension"))))
    duck.load_extension(extension)
duck.execute(f"""CREATE SECRET (TYPE s3, KEY_ID '{KEY}', SECRET '{SECRET}', REGION '{REGION}',
    ENDPOINT '{ENDPOINT.removeprefix("http://")}', URL_STYLE 'path', USE_SSL false)""")


def read_pyiceberg(table, columns, where):
    return table.scan(row_filter=where, selected_fields=columns).to_arrow().select(columns)


def read_chdb(table, columns, where):
    """ClickHouse is given the catalog's pointer, and reads all files itself."""
    scheme, path = table.location().split("://")
    pointer = f"SETTINGS iceberg_metadata_file_path='metadata/{os.path.basename(table.metadata_location)}'"
    source = f"icebergLocal('{path}/', {pointer})"
    if scheme == "s3":
        source = f"icebergS3('{ENDPOINT}/{path}/', '{KEY}', '{SECRET}', {pointer})"
    where = re.sub(r"'(\S+)T(\S+)\+00:00'", r"toDateTime64('\1 \2', 6, 'UTC')", where)
    query = f"SELECT {','.join(columns)} FROM {source} WHERE {where} SETTINGS output_format_arrow_string_as_string=0"
    return pyarrow.ipc.open_file(clickhouse.query(query, "Arrow").bytes()).read_all()


def in_duckdb(table, statement):
    duck.execute("DETACH DATABASE IF EXISTS lake")
    duck.execute(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{table.catalog.uri}', AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'none')")
    return duck.execute(statement.replace("$T", "lake." + ".".join(table.name()))).to_arrow_table()


def overwrite_pyiceberg(table, columns, where):
    """Compacts the table into one file, of only the rows that match."""
    table.overwrite(table.scan(row_filter=where).to_arrow())
    return pyarrow.table({})


ACTIONS = {
    "pyiceberg": read_pyiceberg,
    "chdb": read_chdb,
    "duckdb": lambda table, columns, where: in_duckdb(table, f"SELECT {','.join(columns)} FROM $T WHERE {where}"),
    # Both of these write position delete files, and return the number of rows. The update changes no value.
    "duckdb-delete": lambda table, _, where: in_duckdb(table, f"DELETE FROM $T WHERE {where}"),
    "duckdb-update": lambda table, columns, where: in_duckdb(table, f"UPDATE $T SET {columns[0]} = {columns[0]} + 0 WHERE {where}"),
    "pyiceberg-overwrite": overwrite_pyiceberg,
}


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
    action, url, name, columns, where = call.strip().split(" ", 4)
    try:
        catalog = load_catalog("lake", uri=url, **{"s3.endpoint": ENDPOINT, "s3.region": REGION})
        for row in ACTIONS[action.removesuffix("?")](catalog.load_table(name), columns.split(","), where).to_pylist():
            print(*map(text, row.values()), sep="\t")
        print("exit 0", flush=True)
    except Exception as e:
        print(f"{e!r}\nexit {0 if action.endswith('?') else 1}", flush=True)
