use proptest::collection::vec;
use proptest::prelude::*;

use super::read::DEPTH_MAX;
use super::*;

fn values() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        any::<i32>().prop_map(Value::Int),
        any::<i64>().prop_map(Value::Long),
        any::<i64>().prop_map(Value::Date),
        any::<f64>().prop_map(Value::Double),
        any::<String>().prop_map(|text| Value::from(&*text)),
        vec(any::<u8>(), 0..9).prop_map(|bytes| Value::Binary(bytes.into())),
    ];
    leaf.prop_recursive(4, 40, 4, |inner| {
        prop_oneof![
            ("[ab]?", vec(inner.clone(), 0..4)).prop_map(|(kind, items)| Value::List(kind.into(), items.into())),
            ("[ab]?", vec((inner.clone(), inner.clone()), 0..3))
                .prop_map(|(kind, it)| Value::Map(kind.into(), it.into())),
            ("[ab]", vec(("[xy]", inner), 0..3)).prop_map(|(class, fields)| Value::object(
                &class,
                fields.iter().map(|(name, it)| (&**name, it.clone()))
            )),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_value_is_read_as_it_was_written_and_no_part_of_it_is_one(value in values(), cut in any::<prop::sample::Index>()) {
        let bytes = encode(&value);
        prop_assert_eq!(decode(&bytes).unwrap(), value);
        prop_assert!(decode(&bytes[..cut.index(bytes.len())]).is_err());
    }
}

#[test]
fn long_texts_and_binaries_travel_in_chunks() {
    for value in [Value::from(&*format!("a{}", "😀".repeat(40_000))), Value::Binary(vec![7; 0x10000].into())] {
        assert_eq!(decode(&encode(&value)).unwrap(), value);
    }
}

#[test]
fn short_forms_are_read() {
    let shared = Value::List("".into(), [Value::Int(0)].into());
    let typed = Value::List("t".into(), [].into());
    for (bytes, value) in [
        (&b"\x80"[..], Value::Int(-16)),
        (b"\xc7\x00", Value::Int(-256)),
        (b"\xd7\xff\xff", Value::Int(262_143)),
        (b"\xd8", Value::Long(-8)),
        (b"\xf0\x00", Value::Long(-2048)),
        (b"\x38\x00\x00", Value::Long(-262_144)),
        (b"Y\x00\x00\x01\x2c", Value::Long(300)),
        (b"\x5c", Value::Double(1.0)),
        (b"\x5d\x80", Value::Double(-128.0)),
        (b"\x5e\x7f\xff", Value::Double(32_767.0)),
        (b"\x5f\x00\x00\x09\xc4", Value::Double(2.5)),
        (b"K\x00\x00\x00\x01", Value::Date(60_000)),
        (b"R\x00\x01a\x02\xed\xa0\xbd\xed\xb8\x80", Value::from("a😀")),
        (b"W\x79\x90Q\x91Z", Value::list([shared.clone(), shared])),
        (b"\x7a\x70\x01t\x70\x90", Value::list([typed.clone(), typed])),
        (b"C\x01c\x91\x01f\x60T", Value::object("c", [("f", Value::Bool(true))])),
    ] {
        assert_eq!(decode(bytes).unwrap(), value, "{bytes:x?}");
    }
}

#[test]
fn depth_and_growth_are_limited_also_behind_references() {
    let nested = |depth: usize, innermost: &[u8]| [&vec![0x79; depth][..], innermost].concat();
    assert!(decode(&nested(DEPTH_MAX, b"N")).is_ok());
    // Each list has the one before it eight times.
    let growing = (1..12).flat_map(|earlier| [vec![b'X', 0x98], [b'Q', 0x90 + earlier].repeat(8)].concat());
    for (bytes, why) in [
        (nested(DEPTH_MAX + 1, b"N"), "nested"),
        ([&b"\x7a"[..], &nested(20, b"N"), &nested(20, b"Q\x91")].concat(), "nested"),
        ([b"W\x79N".to_vec(), growing.collect(), b"Z".to_vec()].concat(), "too much"),
        (b"\x79Q\x90".to_vec(), "no complete value"),
        (b"XI\x7f\xff\xff\xffN".to_vec(), "cut off"),
        (b"NN".to_vec(), "follow"),
    ] {
        let error = format!("{:#}", decode(&bytes).unwrap_err());
        assert!(error.contains(why), "{why}: {error}");
    }
}
