# A model registry and NVIDIA Triton, each with a router beside it. docs/kubernetes.md says how to install them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: apps
resources: [registry, triton]
# That of your own tier's folder.
components: [../overlays/three-node/sidecar-mariadb]
