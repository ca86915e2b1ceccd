//! The model registry, its client and the Triton syncer.
