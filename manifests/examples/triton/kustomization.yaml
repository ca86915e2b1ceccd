apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [triton.yaml]
configMapGenerator: [{name: triton, files: [config.pbtxt, model.py]}]
