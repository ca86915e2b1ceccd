//! Kubernetes objects and preflight checks of the inference platform.
