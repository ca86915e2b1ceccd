# Nothing is set here: change quorate.yaml, run `quorate manifests` again, then `helm upgrade`.
