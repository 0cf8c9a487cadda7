use super::*;

/// JSON, then the value that Jackson 2.10.4 reads for a field of the type `String`, `int`, `long`, `double` and
/// `boolean`; `!` is an exception. Written by the real library from the class path of Nacos 1.4.1.
const CONVERSIONS: &str = r#"
"x" | x | ! | ! | ! | !
"" |  | 0 | 0 | 0.0 | false
" " |   | 0 | 0 | 0.0 | false
"80" | 80 | 80 | 80 | 80.0 | !
" 80 " |  80  | 80 | 80 | 80.0 | !
"+80" | +80 | 80 | 80 | 80.0 | !
"080" | 080 | 80 | 80 | 80.0 | !
"1.5" | 1.5 | ! | ! | 1.5 | !
"1e3" | 1e3 | ! | ! | 1000.0 | !
"true" | true | ! | ! | ! | true
"TRUE" | TRUE | ! | ! | ! | !
"True" | True | ! | ! | ! | true
" true " |  true  | ! | ! | ! | true
"yes" | yes | ! | ! | ! | !
"0" | 0 | 0 | 0 | 0.0 | !
"1" | 1 | 1 | 1 | 1.0 | !
"null" | null | 0 | 0 | 0.0 | false
" null " |  null  | 0 | 0 | 0.0 | false
"NaN" | NaN | ! | ! | NaN | !
"Infinity" | Infinity | ! | ! | Infinity | !
"INF" | INF | ! | ! | Infinity | !
"0x10" | 0x10 | ! | ! | ! | !
"1d" | 1d | ! | ! | 1.0 | !
"٨٠" | ٨٠ | 80 | 80 | ! | !
"2147483648" | 2147483648 | ! | 2147483648 | 2.147483648E9 | !
"12345678901" | 12345678901 | ! | 12345678901 | 1.2345678901E10 | !
80 | 80 | 80 | 80 | 80.0 | true
-0 | -0 | 0 | 0 | 0.0 | true
0 | 0 | 0 | 0 | 0.0 | false
1 | 1 | 1 | 1 | 1.0 | true
80.0 | 80.0 | 80 | 80 | 80.0 | !
1.50 | 1.50 | 1 | 1 | 1.5 | !
-1.99 | -1.99 | -1 | -1 | -1.99 | !
1e3 | 1e3 | 1000 | 1000 | 1000.0 | !
1e400 | 1e400 | ! | ! | Infinity | !
1e10 | 1e10 | ! | 10000000000 | 1.0E10 | !
2147483647 | 2147483647 | 2147483647 | 2147483647 | 2.147483647E9 | true
2147483648 | 2147483648 | ! | 2147483648 | 2.147483648E9 | true
9223372036854775807 | 9223372036854775807 | ! | 9223372036854775807 | 9.223372036854776E18 | true
9223372036854775808 | 9223372036854775808 | ! | ! | 9.223372036854776E18 | true
123456789012345678901234567890 | 123456789012345678901234567890 | ! | ! | 1.2345678901234568E29 | true
true | true | ! | ! | ! | true
false | false | ! | ! | ! | false
null | null | 0 | 0 | 0.0 | false
{"a":1} | ! | ! | ! | ! | !
[] | ! | ! | ! | ! | !
"1,5" | 1,5 | ! | ! | ! | !
"-" | - | ! | ! | ! | !
"+ 5" | + 5 | ! | ! | ! | !
"1f" | 1f | ! | ! | 1.0 | !
-1 | -1 | -1 | -1 | -1.0 | true
nan | ! | ! | ! | ! | !
NaN | ! | ! | ! | ! | !
+1 | ! | ! | ! | ! | !
01 | ! | ! | ! | ! | !
.5 | ! | ! | ! | ! | !
5. | ! | ! | ! | ! | !
'x' | ! | ! | ! | ! | !
tru | ! | ! | ! | ! | !
"#;

/// The value is the only element of an array. As in an object, Jackson then sees where the token ends.
fn shown<'de, T: Jackson<'de>>(array: &'de str, show: impl Fn(T) -> String) -> String {
    read::<Vec<T>>(array).ok().and_then(|mut items| items.pop()).map_or_else(|| "!".to_owned(), show)
}

#[test]
fn scalars_are_converted_as_jackson_does() {
    let number = |text: &str| text.parse::<f64>().map_or_else(|_| text.to_owned(), |value| (value + 0.0).to_string());
    for line in CONVERSIONS.trim().lines() {
        let [json, text, int, long, double, boolean] = line.split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        let array = format!("[{json}]");
        assert_eq!(shown(&array, |value: Option<String>| value.unwrap_or_else(|| "null".to_owned())), text, "{json}");
        assert_eq!(shown(&array, |value: i32| value.to_string()), int, "{json} as int");
        assert_eq!(shown(&array, |value: i64| value.to_string()), long, "{json} as long");
        assert_eq!(shown(&array, |value: f64| number(&value.to_string())), number(double), "{json} as double");
        assert_eq!(shown(&array, |value: bool| value.to_string()), boolean, "{json} as boolean");
    }
}

#[derive(Debug, PartialEq)]
struct Bean {
    text: Option<String>,
    int: i32,
    map: Option<IndexMap<String, String>>,
    list: Option<Vec<String>>,
}

bean!(Bean = Bean { text: Some("-".to_owned()), int: -9, map: None, list: None };
    "text" => text, "int" => int, "map" => map, "list" => list);

#[test]
fn objects_are_filled_as_jackson_does() {
    let shown = |json: &str| {
        let bean = read::<Bean>(json).ok()?;
        let map = bean.map.map(|map| map.iter().map(|(key, value)| format!("{key}={value} ")).collect::<String>());
        Some(format!(
            "{} {} {} {}",
            bean.text.as_deref().unwrap_or("null"),
            bean.int,
            map.as_deref().unwrap_or("null").trim_end(),
            bean.list.map_or_else(|| "null".to_owned(), |list| list.join("+")),
        ))
    };
    for (json, expected) in [
        ("{}", Some("- -9 null null")),
        (r#"{"text":null,"int":null}"#, Some("null 0 null null")),
        (r#"{"text":"a","text":"b"}"#, Some("b -9 null null")),
        (r#"{"map":{"k":"1"},"map":{"j":2}}"#, Some("- -9 j=2 null")),
        (r#"{"map":{"k":1.50,"l":true,"m":null,"k":"2"}}"#, Some("- -9 k=2 l=true null")),
        (r#"{"list":["x",1,true]}"#, Some("- -9 null x+1+true")),
        (r#"{"other":{"a":[1,"\ud83d"]},"Int":"x","int":1}"#, Some("- 1 null null")),
        (r#"{"t\u0065xt":"\/"} trailing"#, Some("/ -9 null null")),
        (r#"{"text":"\ud83dx😀\ud83d\ude00"}"#, Some("?x😀😀 -9 null null")),
        (r#"{"int":"x","int":3}"#, None),
        (r#"{"map":{"k":{}}}"#, None),
        (r#"{"map":[]}"#, None),
        (r#"{"list":"x"}"#, None),
        (r#"{"list":{}}"#, None),
        ("{\"text\":\"a\tb\"}", None),
        (r#"{"text":1,}"#, None),
        (r#"{"other":tru}"#, None),
        ("", None),
        ("[]", None),
        ("5", None),
        (r#""x""#, None),
    ] {
        assert_eq!(shown(json).as_deref(), expected, "{json}");
    }
    assert_eq!(read::<Option<Bean>>("null").ok(), Some(None));
    assert!(read_bytes::<Bean>(b"{\"text\":\"\xff\"}").is_err());
}

#[test]
fn nodes_give_their_text() {
    for (json, text) in
        [("1.50", "1.5"), ("1e10", "1.0E10"), ("80", "80"), ("true", "true"), ("null", "null"), ("[1]", "")]
    {
        assert_eq!(as_text(&read(json).unwrap()), text, "{json}");
    }
}
