//! Model directories as users have them.

use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixListener;

use tempfile::TempDir;

use super::{Selection, Source};
use crate::{ErrorCode, Result};

const ONNX: (&str, &str) = ("config.pbtxt", "backend: \"onnxruntime\"");
const WEIGHTS: (&str, &str) = ("1/model.onnx", "weights");

fn directory(files: &[(&str, &str)]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    dir
}

fn read(dir: &TempDir, version: Option<u64>) -> Result<Source> {
    Source::read(
        "m",
        Selection {
            dir: dir.path(),
            version,
            samples: None,
        },
        &|_, _| {},
    )
}

fn assert_refused(dir: &TempDir, words: &str) {
    let error = read(dir, None).unwrap_err();
    assert_eq!(error.code, ErrorCode::Invalid);
    assert!(format!("{error}: {}", error.hint).contains(words), "{error:?}");
}

#[test]
fn the_manifest_does_not_depend_on_the_version_number_or_on_caches() {
    let other = directory(&[
        ONNX,
        ("1/model.onnx", "old"),
        ("7/model.onnx", "weights"),
        ("7/__pycache__/a", ""),
    ]);
    assert_eq!(
        read(&other, Some(7)).unwrap().manifest,
        read(&directory(&[ONNX, WEIGHTS]), None).unwrap().manifest
    );
    assert!(read(&other, Some(2)).is_err());
    assert_refused(&other, "--from-version");
}

#[test]
fn other_layouts_of_triton_are_accepted() {
    for (config, file) in [
        ("platform: \"ensemble\"", "1/.DS_Store"),
        (
            "platform: \"tensorflow_savedmodel\"",
            "1/model.savedmodel/saved_model.pb",
        ),
        ("backend: 'onnxruntime' default_model_filename: 'a.onnx'", "1/a.onnx"),
        ("", "1/model.onnx"),
        ("response_cache {enable: true}", "1/model.onnx"),
        ("ensemble_scheduling {} response_cache {enable: false}", "1/empty"),
    ] {
        read(&directory(&[("config.pbtxt", config), (file, "x")]), None).unwrap();
    }
}

#[test]
fn a_bad_layout_or_file_is_named() {
    let pointer = ("1/model.onnx", "version https://git-lfs.github.com/spec/v1\n");
    for (files, words) in [
        (vec![WEIGHTS], "no config.pbtxt"),
        (vec![("m/config.pbtxt", "")], "model repository"),
        (vec![ONNX, ("model.onnx", "x")], "no version directory"),
        (vec![ONNX, ("1/model.onnx.tmp", "x")], "needs model.onnx"),
        (vec![ONNX, ("1/model.onnx", "")], "missing or empty"),
        (
            vec![
                WEIGHTS,
                ("config.pbtxt", "ensemble_scheduling {} response_cache {enable: True}"),
            ],
            "response_cache",
        ),
        (vec![ONNX, pointer], "git lfs pull"),
        (vec![WEIGHTS, ("config.pbtxt", "\ninput [")], "config.pbtxt, line 2"),
        (vec![ONNX, WEIGHTS, ("samples.json", "[{")], "samples.json"),
    ] {
        assert_refused(&directory(&files), words);
    }
}

#[test]
fn only_links_to_files_inside_the_directory_are_followed() {
    let (dir, outside) = (directory(&[ONNX, WEIGHTS]), directory(&[("other", "x")]));
    let link = dir.path().join("1/link");
    for target in [outside.path().join("other"), dir.path().to_owned()] {
        symlink(target, &link).unwrap();
        assert_refused(&dir, "symbolic link");
        fs::remove_file(&link).unwrap();
    }
    symlink("model.onnx", &link).unwrap();
    assert_eq!(read(&dir, None).unwrap().manifest.file("1/link").unwrap().size, 7);
    let _socket = UnixListener::bind(dir.path().join("s")).unwrap();
    assert_refused(&dir, "not a regular file");
}

#[test]
fn an_mlflow_model_gets_tritons_layout_and_keeps_its_external_weights() {
    let descriptor =
        "flavors:\n  onnx:\n    data: net.onnx\n  python_function:\n    env: {conda: conda.yaml}\nmodel_uuid: ";
    let pushed = ["a", "b"].map(|id| {
        let descriptor = format!("{descriptor}{id}\n");
        let dir = directory(&[
            ("MLmodel", &descriptor),
            ("net.onnx", "graph"),
            ("net.onnx_data", "weights"),
            ("conda.yaml", id),
        ]);
        read(&dir, None).unwrap()
    });
    let names = Vec::from_iter(pushed[0].manifest.files.iter().map(|file| file.path.as_str()));
    assert_eq!(names, ["1/model.onnx", "1/net.onnx_data", "config.pbtxt"]);
    assert_eq!(fs::read_to_string(&pushed[0].paths[2]).unwrap().trim(), ONNX.1);
    assert_eq!(pushed[0].manifest, pushed[1].manifest);
    for (descriptor, words) in [
        (
            "flavors: {sklearn: {pickled_model: model.pkl}}",
            "has no ONNX flavour, only [\"sklearn\"]",
        ),
        ("flavors: {onnx: {data: ../model.onnx}}", "not in its folder"),
        ("flavors: [", "is invalid"),
    ] {
        assert_refused(&directory(&[("MLmodel", descriptor), ("model.onnx", "graph")]), words);
    }
}
