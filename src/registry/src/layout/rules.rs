//! The conditions that a version must meet before it gets a number.

use std::collections::BTreeSet;

use crate::error::valid_name;
use crate::manifest::{CHUNK_BYTES, CONFIG_FILE, Manifest, SAMPLES_FILE, VERSION_DIR};
use crate::{Error, Result, pbtxt};

/// Values of `backend` or `platform`, and the default names of their model file.
const MODEL_FILES: [(&[&str], &[&str]); 5] = [
    (&["python"], &["model.py"]),
    (&["onnxruntime", "onnxruntime_onnx"], &["model.onnx"]),
    (&["tensorrt", "tensorrt_plan"], &["model.plan"]),
    (&["pytorch_libtorch"], &["model.pt", "model.py"]),
    (
        &["tensorflow", "tensorflow_savedmodel", "tensorflow_graphdef"],
        &["model.savedmodel", "model.graphdef"],
    ),
];

pub(super) const LAYOUT_HINT: &str =
    "a model directory has config.pbtxt and a numbered directory with the model, such as 1/model.onnx";

/// Checks names, paths and sizes. The configuration and the samples then have at most one chunk each.
pub(crate) fn check_manifest(model: &str, manifest: &Manifest) -> Result<()> {
    valid_name("model", model)?;
    let invalid = |problem: String| Error::invalid(format!("model `{model}`: {problem}"), LAYOUT_HINT);
    manifest.check().map_err(invalid)?;
    if manifest.file(CONFIG_FILE).is_none() {
        return Err(invalid(format!("{CONFIG_FILE} is missing")));
    }
    for path in [CONFIG_FILE, SAMPLES_FILE] {
        if let Some(file) = manifest.file(path).filter(|file| file.size > CHUNK_BYTES as u64) {
            return Err(invalid(format!(
                "{path} has {} bytes; the limit is {CHUNK_BYTES}",
                file.size
            )));
        }
    }
    Ok(())
}

/// Checks the configuration, the samples, and that the backend's model file is present.
pub(crate) fn check_content(model: &str, manifest: &Manifest, config: &[u8], samples: Option<&[u8]>) -> Result<()> {
    let invalid =
        |problem: String| Error::invalid(format!("model `{model}`: {problem}"), "correct the file and push again");
    let config = str::from_utf8(config).map_err(|_| invalid(format!("{CONFIG_FILE} is not UTF-8")))?;
    let fields = pbtxt::fields(config).map_err(|problem| invalid(format!("{CONFIG_FILE}, {problem}")))?;
    let enable = pbtxt::values(config, &["response_cache", "enable"]);
    let is_cached = enable.iter().any(|value| matches!(*value, "true" | "True" | "t" | "1"));
    if is_cached && fields.iter().any(|field| field.name == "ensemble_scheduling") {
        return Err(Error::invalid(
            format!(
                "model `{model}`: an ensemble with response_cache would return old answers after a member's rollout"
            ),
            "enable response_cache in the members instead",
        ));
    }
    if let Some(samples) = samples {
        crate::samples::parse(samples).map_err(|error| invalid(format!("{SAMPLES_FILE}: {error}")))?;
    }
    check_model_file(manifest, &fields)
        .map_err(|problem| Error::invalid(format!("model `{model}`: {problem}"), LAYOUT_HINT))
}

/// The backend of a configuration that names none, if the files of its version directory allow only one.
pub(crate) fn implied_backend(config: &str, files: &BTreeSet<String>) -> Option<&'static str> {
    const BY_FILE: [(&str, &str); 4] = [
        ("model.py", "python"),
        ("model.onnx", "onnxruntime"),
        ("model.plan", "tensorrt"),
        ("model.pt", "pytorch"),
    ];
    let fields = ["backend", "platform", "default_model_filename"];
    let is_named = fields.iter().any(|field| !pbtxt::values(config, &[field]).is_empty());
    let mut found = BY_FILE.iter().filter(|(file, _)| !is_named && files.contains(*file));
    found
        .next()
        .filter(|_| found.next().is_none())
        .map(|(_, backend)| *backend)
}

fn check_model_file(manifest: &Manifest, fields: &[pbtxt::Field<'_>]) -> Result<(), String> {
    let value = |name: &str| {
        let field = fields.iter().find(|field| field.name == name)?;
        Some(field.value.trim_matches(['"', '\''])).filter(|value| !value.is_empty())
    };
    let has_content = |name: &str| {
        let path = std::path::Path::new(VERSION_DIR).join(name);
        manifest
            .files
            .iter()
            .any(|file| file.size > 0 && std::path::Path::new(&file.path).starts_with(&path))
    };
    let Some(backend) = value("backend").or_else(|| value("platform")) else {
        // Triton infers the backend from the file's name.
        return has_content("")
            .then_some(())
            .ok_or_else(|| "the version directory is empty".to_owned());
    };
    // Ensembles and some other backends have no model file.
    let known = MODEL_FILES.iter().find(|(backends, _)| backends.contains(&backend));
    let Some((_, defaults)) = known.filter(|_| value("cc_model_filenames").is_none()) else {
        return Ok(());
    };
    let names = value("default_model_filename").map_or_else(|| defaults.to_vec(), |name| vec![name]);
    if names.iter().copied().any(has_content) {
        return Ok(());
    }
    Err(format!(
        "backend {backend} needs {} in the version directory, but it is missing or empty",
        names.join(" or ")
    ))
}
