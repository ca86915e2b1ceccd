//! The key of the topology and of every map by volume.

/// The id of a volume.
pub type VolumeId = u32;
