"""Small models with the input `IN` and the output `OUT`, each as its files by path."""

import json

TENSORS = """input [{name: "IN" data_type: TYPE_FP32 dims: [-1]}]
output [{name: "OUT" data_type: TYPE_FP32 dims: [-1]}]
"""
PROGRAM = """import fcntl, os, time
import triton_python_backend_utils as pb

def call(model, x):
    return pb.InferenceRequest(model_name=model, requested_output_names=["OUT"], inputs=[pb.Tensor("IN", x)]).exec()

def log(path):
    with open(path, "a") as file:
        print(os.getppid(), file=file)

def respond(y):
    return y if isinstance(y, pb.InferenceResponse) else pb.InferenceResponse([pb.Tensor("OUT", y)])

class TritonPythonModel:
    def initialize(self, args):
        {at_load}

    def execute(self, requests):
        inputs = [pb.get_input_tensor_by_name(request, "IN").as_numpy() for request in requests]
        return [respond({expression}) for x in inputs]
"""
CACHED = "response_cache {enable: true}"
SEQUENCES = "sequence_batching {max_sequence_idle_microseconds: 60000000 oldest {max_candidate_sequences: 64}}"
# The factor is the process id of Triton.
WHO = "x * os.getppid()"


def python(expression, config="", at_load="pass", instances=1):
    group = f"instance_group [{{kind: KIND_CPU count: {instances}}}]"
    program = PROGRAM.format(expression=expression, at_load=at_load)
    return {"config.pbtxt": f'backend: "python"\n{TENSORS}{group}\n{config}\n', "1/model.py": program}


def ensemble(*members, version=-1):
    names = ["IN", *members[1:], "OUT"]
    steps = ",".join(
        f'{{model_name: "{member}" model_version: {version}'
        f' input_map {{key: "IN" value: "{names[nth]}"}} output_map {{key: "OUT" value: "{names[nth + 1]}"}}}}'
        for nth, member in enumerate(members)
    )
    return {"config.pbtxt": f'platform: "ensemble"\n{TENSORS}ensemble_scheduling {{step [{steps}]}}'}


def sample(factor):
    inputs = [{"name": "IN", "datatype": "FP32", "shape": [1], "data": [1]}]
    return {"samples.json": json.dumps([{"inputs": inputs, "outputs": [{"name": "OUT", "data": [factor]}]}])}


def write(folder, files):
    (folder / "1").mkdir(parents=True)
    for name, text in files.items():
        (folder / name).write_text(text)
    return folder
