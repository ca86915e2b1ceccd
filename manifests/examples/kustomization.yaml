# Two applications that use MariaDB through a sidecar: a small REST service, and a Triton model that reads its values. See docs/triton.md.
# The model registry and Triton pools for production are in overlays/ai-platform.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: apps
resources: [registry, triton]
# A classic sidecar, which works on every Kubernetes version and with both overlays. For another tier, use the component in its directory.
components: [../overlays/ai-platform/sidecar-mariadb]
