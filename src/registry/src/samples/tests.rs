//! Encoding, validation and comparison of samples.

use serde_json::{Value, json};

use super::datatype::Datatype;
use super::{Sample, parse};

fn input(datatype: &str, data: &Value) -> Value {
    json!({"name": "X", "datatype": datatype, "shape": [1, 2], "data": data})
}

fn sample(entry: &Value) -> Result<Sample, String> {
    Ok(parse(entry.to_string().as_bytes())?.remove(0))
}

#[test]
fn elements_have_tritons_binary_encoding() {
    let cases: [(&str, Value, &[u8]); 9] = [
        ("BOOL", json!(true), &[1]),
        ("INT16", json!(-2), &[0xfe, 0xff]),
        ("INT64", json!(i64::MIN), &[0, 0, 0, 0, 0, 0, 0, 0x80]),
        ("UINT64", json!(u64::MAX), &[0xff; 8]),
        ("FP16", json!(-65504.0), &[0xff, 0xfb]),
        ("BF16", json!(1.5), &[0xc0, 0x3f]),
        ("FP32", json!(1.5), &[0, 0, 0xc0, 0x3f]),
        ("FP64", json!(2.0), &[0, 0, 0, 0, 0, 0, 0, 0x40]),
        ("BYTES", json!("é"), &[2, 0, 0, 0, 0xc3, 0xa9]),
    ];
    for (name, value, mut bytes) in cases {
        let datatype = Datatype::named(name).unwrap();
        assert_eq!(datatype.encode(&value).unwrap(), bytes, "{name}");
        assert_eq!(datatype.decode(&mut &bytes[..bytes.len() - 1]), None, "{name}");
        assert_eq!(datatype.decode(&mut bytes), Some(value), "{name}");
    }
}

#[test]
fn every_finite_16_bit_number_survives_a_round_trip() {
    for (name, not_finite) in [("FP16", 2048), ("BF16", 256)] {
        let (datatype, mut nulls) = (Datatype::named(name).unwrap(), 0);
        for bytes in (0..=u16::MAX).map(u16::to_le_bytes) {
            match datatype.decode(&mut bytes.as_slice()).unwrap() {
                Value::Null => nulls += 1,
                value => assert_eq!(datatype.encode(&value).unwrap(), bytes, "{name} {value}"),
            }
        }
        assert_eq!(nulls, not_finite);
    }
}

#[test]
fn invalid_tensors_are_named_in_the_error() {
    for (datatype, data, expected) in [
        ("TYPE_FP32", json!([1, 2]), "use one of BOOL"),
        ("FP32", json!([1]), "has 2 elements, but `data` has 1"),
        ("FP32", json!([1, "2"]), "not a valid FP32"),
        ("FP32", json!([1, 1e39]), "not a valid FP32"),
        ("FP16", json!([1, 65520]), "element 1 is 65520"),
        ("BF16", json!([1, 1e308]), "not a valid BF16"),
        ("INT8", json!([-128, 128]), "element 1 is 128"),
        ("UINT64", json!([0, -1]), "element 1 is -1"),
        ("INT32", json!([1.0, 1.5]), "element 1 is 1.5"),
    ] {
        let error = sample(&json!([{"inputs": [input(datatype, &data)]}])).unwrap_err();
        assert!(
            error.starts_with("sample 1, input \"X\": ") && error.contains(expected),
            "{error}"
        );
    }
}

#[test]
fn a_byte_order_mark_is_accepted_and_a_misspelled_key_is_not() {
    assert!(parse("\u{feff}[]\r\n".as_bytes()).unwrap().is_empty());
    assert!(parse(b"[\0]\0").unwrap_err().contains("UTF-8"));
    assert!(
        sample(&json!({"inputs": [], "output": []}))
            .unwrap_err()
            .contains("unknown field `output`")
    );
}

#[test]
fn responses_are_compared_within_the_tolerance() {
    for (datatype, output, passes) in [
        ("FP32", json!({"name": "X"}), true),
        ("FP32", json!({"name": "Y"}), false),
        ("FP32", json!({"name": "X", "shape": [2]}), false),
        ("FP32", json!({"name": "X", "datatype": "FP16"}), false),
        ("FP32", json!({"name": "X", "data": [0.0009, 5004]}), true),
        ("FP32", json!({"name": "X", "data": [0.002, 5000]}), false),
        ("FP32", json!({"name": "X", "data": [0]}), false),
        ("INT32", json!({"name": "X", "data": [[0.0, 5000]]}), true),
        ("INT32", json!({"name": "X", "data": [0, 5001]}), false),
    ] {
        let echo = sample(&json!({"inputs": [input(datatype, &json!([[0, 5000]]))], "outputs": [output]})).unwrap();
        let echo = &echo.requests[0];
        assert_eq!(
            echo.check(std::slice::from_ref(&echo.inputs)).is_ok(),
            passes,
            "{datatype} {output}"
        );
    }
}

#[test]
fn a_sample_can_list_the_steps_of_a_sequence_and_the_responses_of_a_decoupled_model() {
    let (inputs, same) = (
        json!([input("INT32", &json!([1, 2]))]),
        json!([{"name": "X", "data": [1, 2]}]),
    );
    let sequence =
        sample(&json!({"steps": [{"inputs": inputs}, {"inputs": inputs, "responses": [same, same]}]})).unwrap();
    assert!(sequence.is_sequence);
    let last = &sequence.requests[1];
    let mut responses = vec![last.inputs.clone(), Vec::new()];
    assert_eq!(
        last.check(&responses).unwrap_err(),
        "sample 1, step 2: 1 responses, expected 2"
    );
    responses.push(last.inputs.clone());
    assert_eq!(last.check(&responses), Ok(()));
    responses[2][0].bytes[0] = 9;
    assert!(
        last.check(&responses)
            .unwrap_err()
            .starts_with("sample 1, step 2, response 2, output")
    );
    assert!(
        sample(&json!({"inputs": inputs, "steps": [{"inputs": inputs}]}))
            .unwrap_err()
            .contains("with `steps`")
    );
}
