"""Runs ClickHouse in this process, and the SQL statement of each POST to a port of localhost.

Arguments: PORT DATA_DIRECTORY CONFIG_FILE
"""
import http.server
import importlib.util
import sys

port, data, config = sys.argv[1:]
# `import chdb` starts ClickHouse once and shuts it down, after which the process cannot create Kafka
# tables. So only the package's native module is imported.
sys.path.extend(importlib.util.find_spec("chdb").submodule_search_locations)
clickhouse = importlib.import_module("_chdb").connect(f"{data}?config-file={config}")


class Statements(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        statement = self.rfile.read(int(self.headers["Content-Length"])).decode()
        try:
            status, result = 200, clickhouse.query(statement, "CSV").bytes()
        except RuntimeError as error:
            status, result = 400, str(error).encode()
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(result)


http.server.HTTPServer(("127.0.0.1", int(port)), Statements).serve_forever()
