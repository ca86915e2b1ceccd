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

def fail(text):
    return pb.InferenceResponse([], pb.TritonError(text))

def faulty(folder, y):
    has = lambda fault: any(os.path.exists(f"{{folder}}/{{fault}}{{pid}}") for pid in (os.getpid(), os.getppid()))
    while has("hang"):
        time.sleep(0.1)
    return fail("CUDA error: an illegal memory access was encountered") if has("fail") else y

def stream(request, ys):
    sender = request.get_response_sender()
    for y in ys[:-1]:
        sender.send(respond(y))
    sender.send(respond(ys[-1]), flags=pb.TRITONSERVER_RESPONSE_COMPLETE_FINAL)

def respond(y):
    return y if isinstance(y, pb.InferenceResponse) else pb.InferenceResponse([pb.Tensor("OUT", y)])

class TritonPythonModel:
    def initialize(self, args):
        {at_load}

    def execute(self, requests):
        inputs = [pb.get_input_tensor_by_name(request, "IN").as_numpy() for request in requests]
        {body}
"""
UNARY = "return [respond({}) for x in inputs]"
STREAMING = "[stream(request, {}) for request, x in zip(requests, inputs)]"
DECOUPLED = "model_transaction_policy {decoupled: true}"
NEVER = 'parameters {key: "quorate.retry" value {string_value: "never"}}'
CACHED = "response_cache {enable: true}"
SEQUENCES = "sequence_batching {max_sequence_idle_microseconds: 60000000 oldest {max_candidate_sequences: 64}}"
# The factor is the process id of Triton.
WHO = "x * os.getppid()"


def python(expression, config="", at_load="pass", instances=1):
    """A decoupled model's `expression` lists its responses.

    With `faulty(FOLDER, y)`, a file `failPID` or `hangPID` in FOLDER breaks that worker, or that whole Triton.
    """
    group = f"instance_group [{{kind: KIND_CPU count: {instances}}}]"
    program = PROGRAM.format(body=(STREAMING if DECOUPLED in config else UNARY).format(expression), at_load=at_load)
    return {"config.pbtxt": f'backend: "python"\n{TENSORS}{group}\n{config}\n', "1/model.py": program}


def ensemble(*members, version=-1):
    names = ["IN", *members[1:], "OUT"]
    steps = ",".join(
        f'{{model_name: "{member}" model_version: {version}'
        f' input_map {{key: "IN" value: "{names[nth]}"}} output_map {{key: "OUT" value: "{names[nth + 1]}"}}}}'
        for nth, member in enumerate(members)
    )
    return {"config.pbtxt": f'platform: "ensemble"\n{TENSORS}ensemble_scheduling {{step [{steps}]}}'}


def queue_timeout(seconds):
    policy = f"timeout_action: REJECT default_timeout_microseconds: {round(seconds * 1e6)}"
    return f"dynamic_batching {{default_queue_policy {{{policy}}}}}"


def request(*factors):
    """A sample request with the responses that it expects."""
    inputs = [{"name": "IN", "datatype": "FP32", "shape": [1], "data": [1]}]
    responses = [[{"name": "OUT", "data": [factor]}] for factor in factors]
    return {"inputs": inputs} | ({"responses": responses} if len(factors) > 1 else {"outputs": responses[0]})


def sample(*factors):
    return {"samples.json": json.dumps([request(*factors)])}


def sequence_sample(*factors):
    return {"samples.json": json.dumps([{"steps": [request(factor) for factor in factors]}])}


def write(folder, files):
    (folder / "1").mkdir(parents=True)
    for name, text in files.items():
        (folder / name).write_text(text)
    return folder
