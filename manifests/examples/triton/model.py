"""Multiplies its input by what the registry says at this moment. One connection for good, and no retry: the router bridges a failover."""
from pathlib import Path

import pymysql
import triton_python_backend_utils as triton


class TritonPythonModel:
    def initialize(self, args):
        self.name = args["model_name"]
        password = Path("/etc/database/password").read_text().strip()
        self.database = pymysql.connect(host="127.0.0.1", user="app", password=password, autocommit=True)

    def execute(self, requests):
        return [self.infer(request) for request in requests]

    def infer(self, request):
        # After the router itself was started anew.
        if not self.database.open:
            self.database.connect()
        with self.database.cursor() as cursor:
            cursor.execute("SELECT scale FROM app.models WHERE name = %s", [self.name])
            row = cursor.fetchone()
        if row is None:
            return triton.InferenceResponse(error=triton.TritonError(f"PUT /models/{self.name} at the registry first"))
        return triton.InferenceResponse([triton.Tensor("OUT", triton.get_input_tensor_by_name(request, "IN").as_numpy() * row[0])])
