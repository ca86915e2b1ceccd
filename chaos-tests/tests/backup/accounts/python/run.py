"""The clients of accounts.sh. `run.py MODULE FUNCTION ARGUMENT...` runs one step in the working directory."""

import importlib
import os
import sys

if __name__ == "__main__":
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    getattr(importlib.import_module(sys.argv[1]), sys.argv[2].replace("-", "_"))(*sys.argv[3:])
