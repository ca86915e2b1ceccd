//! Maps an MLflow model with an ONNX flavour to Triton's layout.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;

use super::source::{refused, unreadable};
use crate::Result;
use crate::manifest::{CHUNK_BYTES, CONFIG_FILE, SAMPLES_FILE, VERSION_DIR};

/// Marks the folder of an MLflow model.
pub(super) const DESCRIPTOR: &str = "MLmodel";
/// For a folder without a configuration. Triton reads the inputs and outputs from the model.
pub(super) const CONFIG: &str = "backend: \"onnxruntime\"\n";
/// What MLflow stores beside the model. It differs in each run, and Triton needs none of it.
const METADATA: [&str; 10] = [
    DESCRIPTOR,
    "code",
    "conda.yaml",
    "environment_variables.txt",
    "input_example.json",
    "metadata",
    "python_env.yaml",
    "registered_model_meta",
    "requirements.txt",
    "serving_input_example.json",
];

#[derive(Deserialize)]
struct Descriptor {
    flavors: BTreeMap<String, Flavour>,
}

#[derive(Deserialize)]
struct Flavour {
    data: Option<String>,
}

/// The files and folders to push, by their path in the manifest. `entries` are those of the folder `root`.
///
/// The others keep their names beside the model, because a large model refers to its weights by name.
pub(super) fn arrange(root: &Path, entries: Vec<(String, PathBuf)>) -> Result<Vec<(String, PathBuf)>> {
    let (path, hint) = (
        root.join(DESCRIPTOR),
        "save the model with `mlflow.onnx.save_model` or `log_model`",
    );
    let metadata = path.metadata().map_err(unreadable(&path))?;
    if !metadata.is_file() || metadata.len() > CHUNK_BYTES as u64 {
        return Err(refused(&path, "is not a small regular file", hint));
    }
    let text = String::from_utf8(fs::read(&path).map_err(unreadable(&path))?);
    let text = text.map_err(|_| refused(&path, "is not UTF-8", "save it in that encoding"))?;
    let descriptor: Descriptor = serde_saphyr::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| refused(&path, &format!("is invalid: {error}"), hint))?;
    let Some(data) = descriptor.flavors.get("onnx").and_then(|it| it.data.as_deref()) else {
        let flavours = Vec::from_iter(descriptor.flavors.keys());
        return Err(refused(&path, &format!("has no ONNX flavour, only {flavours:?}"), hint));
    };
    let is_model = |name: &str| {
        let components = Path::new(data).components();
        components
            .filter(|it| *it != Component::CurDir)
            .eq([Component::Normal(name.as_ref())])
    };
    if !entries.iter().any(|(name, _)| is_model(name)) {
        return Err(refused(
            &path,
            &format!("names the model {data:?}, which is not in its folder"),
            hint,
        ));
    }
    let files = entries.into_iter().filter_map(|(name, path)| {
        let name = match name.as_str() {
            _ if is_model(&name) => format!("{VERSION_DIR}/model.onnx"),
            CONFIG_FILE | SAMPLES_FILE => name,
            other if other == "model.onnx" || METADATA.contains(&other) => return None,
            other => format!("{VERSION_DIR}/{other}"),
        };
        Some((name, path))
    });
    Ok(files.collect())
}
