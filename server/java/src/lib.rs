//! The parts of the Java runtime that are visible in Nacos' messages: string hashes, the order of hash tables, texts of
//! numbers.
//!
//! # Layout
//! - [`charset`]: the charsets that clients name
//! - [`jackson`]: JSON as Jackson reads and writes it

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::net::IpAddr;

use smol_str::SmolStr;

use self::charset::Charset;

pub mod charset;
pub mod jackson;

/// `String.hashCode`: over UTF-16 code units, wrapping at 32 bits.
pub fn string_hash(text: &str) -> i32 {
    let add = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(i32::from(unit));
    if text.is_ascii() {
        return text.bytes().map(u16::from).fold(0, add);
    }
    text.encode_utf16().fold(0, add)
}

/// `String.compareTo`, by UTF-16 code units: characters beyond U+FFFF sort before U+E000…U+FFFF, unlike in UTF-8.
pub fn compare(one: &str, other: &str) -> Ordering {
    if one.is_ascii() || other.is_ascii() {
        // The first difference then involves an ASCII character, which sorts first in both encodings.
        return one.cmp(other);
    }
    one.encode_utf16().cmp(other.encode_utf16())
}

/// The order in which a Java `HashMap`/`HashSet` that was filled with `items` (and sized for them) iterates:
/// by bucket of the spread hash, ties in the order given. Observed on 95 of 95 multi-host answers
/// (compat/spec/naming-api.md §7).
///
/// `presized` is the case of a collection constructor (`new HashSet<>(list)`: capacity for `n / 0.75 + 1`, at least
/// 16); otherwise the table grew by doubling from 16 at a load of 0.75.
pub fn hash_order<T, K: Borrow<str>>(items: &mut [T], presized: bool, key: impl Fn(&T) -> K) {
    let n = items.len();
    let capacity = if presized {
        ((n as f64 / 0.75) as usize + 1).max(16).next_power_of_two()
    } else {
        let mut capacity = 16usize;
        while n * 4 > capacity * 3 {
            capacity *= 2;
        }
        capacity
    };
    items.sort_by_cached_key(|item| bucket(key(item).borrow(), capacity));
}

/// As [`hash_order`], for a table that starts with `capacity` places and doubles when three quarters are taken.
pub fn sized_hash_order<T>(items: &mut [T], mut capacity: usize, key: impl Fn(&T) -> String) {
    while items.len() * 4 > capacity * 3 {
        capacity *= 2;
    }
    items.sort_by_cached_key(|item| bucket(&key(item), capacity));
}

/// The order of a hash set of objects whose `hashCode` is `Objects.hash` of these fields. A concurrent set grows one
/// entry earlier.
pub fn object_hash_order<T, const N: usize>(items: &mut [T], is_concurrent: bool, fields: impl Fn(&T) -> [&str; N]) {
    let capacity = ((items.len() + usize::from(is_concurrent)) * 4).div_ceil(3).next_power_of_two().max(16);
    let add = |hash: i32, field: &str| hash.wrapping_mul(31).wrapping_add(string_hash(field));
    items.sort_by_cached_key(|item| bucket_of_hash(fields(item).into_iter().fold(1, add), capacity));
}

/// Where a Java hash table of this capacity (a power of two) keeps a text.
pub fn bucket(text: &str, capacity: usize) -> usize {
    bucket_of_hash(string_hash(text), capacity)
}

fn bucket_of_hash(hash: i32, capacity: usize) -> usize {
    let hash = hash as u32;
    (hash ^ (hash >> 16)) as usize & (capacity - 1)
}

/// `Double.toString`: at least one fraction digit; plain between 10⁻³ and 10⁷, else `d.dddE±n`.
pub fn double_text(value: f64) -> SmolStr {
    if value == 1.0 {
        // The weight of nearly all instances.
        return SmolStr::new_static("1.0");
    }
    if value.is_nan() {
        return SmolStr::new_static("NaN");
    }
    if value.is_infinite() {
        return SmolStr::new_static(if value > 0.0 { "Infinity" } else { "-Infinity" });
    }
    let magnitude = value.abs();
    if magnitude == 0.0 || (1e-3..1e7).contains(&magnitude) {
        // The debug form has a fraction digit, and no exponent in this range.
        return smol_str::format_smolstr!("{value:?}");
    }
    exponent_form(format!("{value:e}")).into()
}

/// `Float.toString`: as [`double_text`], with the digits a float needs.
pub fn float_text(value: f32) -> SmolStr {
    let magnitude = value.abs();
    if value.is_nan() || value.is_infinite() {
        return double_text(f64::from(value));
    }
    if magnitude == 0.0 || (1e-3..1e7).contains(&magnitude) {
        return with_fraction(format!("{value}")).into();
    }
    exponent_form(format!("{value:e}")).into()
}

fn with_fraction(text: String) -> String {
    if text.contains('.') { text } else { text + ".0" }
}

/// Rust's `1e7` / `1.5e-4` in Java's spelling `1.0E7` / `1.5E-4`.
fn exponent_form(text: String) -> String {
    match text.split_once('e') {
        Some((digits, exponent)) => format!("{}E{exponent}", with_fraction(digits.to_owned())),
        None => text,
    }
}

/// `String.trim`: drops everything up to U+0020 at both ends.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c <= ' ')
}

/// `Character.isWhitespace`: false for no-break spaces.
pub fn is_whitespace(c: char) -> bool {
    matches!(c, '\u{1c}'..='\u{1f}')
        || (c.is_whitespace() && !matches!(c, '\u{a0}' | '\u{2007}' | '\u{202f}' | '\u{85}'))
}

/// `StringUtils.isBlank`.
pub fn is_blank(text: &str) -> bool {
    text.chars().all(is_whitespace)
}

/// `BooleanUtils.toBoolean`: all other texts, also `1`, are false.
pub fn lang_bool(text: &str) -> bool {
    ["true", "yes", "on", "y", "t"].iter().any(|yes| text.eq_ignore_ascii_case(yes))
}

/// `Boolean.parseBoolean`.
pub fn parse_bool(text: &str) -> bool {
    text.eq_ignore_ascii_case("true")
}

/// A digit of any script, as `Character.digit` knows it in radix 10. The list names the first digit of each script.
fn digit(c: char) -> Option<u32> {
    const ZEROS: [u32; 20] = [
        0x30, 0x660, 0x6f0, 0x7c0, 0x966, 0x9e6, 0xa66, 0xae6, 0xb66, 0xbe6, 0xc66, 0xce6, 0xd66, 0xe50, 0xed0, 0xf20,
        0x1040, 0x17e0, 0x1810, 0xff10,
    ];
    let code = c as u32;
    ZEROS.iter().find(|zero| (**zero..**zero + 10).contains(&code)).map(|zero| code - zero)
}

fn parse_whole(text: &str, min: i64, max: i64) -> Option<i64> {
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, text.get(1..)?),
        b'+' => (false, text.get(1..)?),
        _ => (false, text),
    };
    if digits.is_empty() {
        return None;
    }
    let mut value = 0i64;
    for c in digits.chars() {
        value = value.checked_mul(10)?.checked_sub(i64::from(digit(c)?))?;
    }
    let value = if negative { value } else { value.checked_neg()? };
    (min..=max).contains(&value).then_some(value)
}

/// `Integer.parseInt`; the error is Java's message.
pub fn parse_int(text: &str) -> Result<i32, String> {
    parse_whole(text, i64::from(i32::MIN), i64::from(i32::MAX))
        .and_then(|value| i32::try_from(value).ok())
        .ok_or_else(|| format!("For input string: \"{text}\""))
}

/// `Long.parseLong`; the error is Java's message.
pub fn parse_long(text: &str) -> Result<i64, String> {
    parse_whole(text, i64::MIN, i64::MAX).ok_or_else(|| format!("For input string: \"{text}\""))
}

/// `Integer.decode`: also hexadecimal and octal.
pub fn decode_int(text: &str) -> Option<i32> {
    let (negative, digits) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let hexadecimal = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")).or(digits.strip_prefix('#'));
    let value = match hexadecimal {
        Some(hex) => i64::from_str_radix(hex, 16).ok().filter(|_| !hex.starts_with(['+', '-']))?,
        None if digits.len() > 1 && digits.starts_with('0') => {
            i64::from_str_radix(digits, 8).ok().filter(|value| *value >= 0)?
        }
        None => parse_whole(digits, 0, i64::from(i32::MAX) + 1).filter(|_| !digits.starts_with(['+', '-']))?,
    };
    i32::try_from(if negative { -value } else { value }).ok()
}

/// `Double.parseDouble`: blanks around, `1d`, `0x1p3`, `NaN`, `Infinity`; the error is Java's message.
pub fn parse_double(text: &str) -> Result<f64, String> {
    let trimmed = trim(text);
    if trimmed.is_empty() {
        return Err("empty String".to_owned());
    }
    let error = || format!("For input string: \"{text}\"");
    let (sign, body) = match trimmed.as_bytes().first() {
        Some(b'-') => (-1.0, trimmed.get(1..).unwrap_or_default()),
        Some(b'+') => (1.0, trimmed.get(1..).unwrap_or_default()),
        _ => (1.0, trimmed),
    };
    match body {
        "NaN" => return Ok(f64::NAN),
        "Infinity" => return Ok(sign * f64::INFINITY),
        _ => {}
    }
    let body = body.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(body);
    if let Some(hex) = text_of_hex_float(body) {
        return hex.map(|value| sign * value).ok_or_else(error);
    }
    let plain =
        !body.is_empty() && body.bytes().all(|b| b.is_ascii_digit() || matches!(b, b'.' | b'e' | b'E' | b'+' | b'-'));
    if !plain || body.starts_with(['+', '-']) {
        return Err(error());
    }
    body.parse::<f64>().map(|value| sign * value).map_err(|_| error())
}

/// `Float.parseFloat`.
pub fn parse_float(text: &str) -> Result<f32, String> {
    parse_double(text).map(|value| value as f32)
}

/// Parses a hexadecimal float. Returns `None` for other texts, and `Some(None)` for a malformed one.
fn text_of_hex_float(body: &str) -> Option<Option<f64>> {
    let rest = body.strip_prefix("0x").or_else(|| body.strip_prefix("0X"))?;
    Some((|| {
        let (digits, exponent) = rest.split_once(['p', 'P'])?;
        let exponent: i32 = exponent.parse().ok()?;
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }
        let mut value = 0f64;
        for c in whole.chars().chain(fraction.chars()) {
            value = value * 16.0 + f64::from(c.to_digit(16)?);
        }
        let shift = exponent.checked_sub(4 * i32::try_from(fraction.len()).ok()?)?;
        Some(value * 2f64.powi(shift))
    })())
}

/// `String.split` on a literal: trailing empty parts are dropped; a text without the separator is itself one part.
pub fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    if text.is_empty() {
        return vec![text];
    }
    let mut parts: Vec<&str> = text.split(separator).collect();
    while parts.last().is_some_and(|part| part.is_empty()) {
        parts.pop();
    }
    parts
}

/// `URLEncoder.encode` in UTF-8: a blank becomes `+`, and of all signs only `.-*_` stay.
pub fn url_encode(text: &str) -> String {
    const CHANGED: &percent_encoding::AsciiSet =
        &percent_encoding::NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*').remove(b' ');
    percent_encoding::utf8_percent_encode(text, CHANGED).to_string().replace(' ', "+")
}

/// `InetAddress.getHostAddress`: all eight groups of an IPv6 address.
pub fn host_address(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => ip.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

/// `URLDecoder.decode`: decodes runs of percent sequences together and `+` to a blank, and keeps everything else.
///
/// # Errors
/// The message of Java 17.
pub fn url_decode(text: &str, charset: Charset) -> Result<String, String> {
    let mut decoded = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(['%', '+']) {
        let (plain, from) = rest.split_at(at);
        decoded.push_str(plain);
        if let Some(after) = from.strip_prefix('+') {
            decoded.push(' ');
            rest = after;
            continue;
        }
        let mut bytes = Vec::new();
        rest = from;
        while let Some(after) = rest.strip_prefix('%') {
            let end = after.char_indices().nth(2).map_or(after.len(), |(index, _)| index);
            let (digits, after) = after.split_at(end);
            bytes.push(escaped_byte(digits)?);
            rest = after;
        }
        decoded.push_str(&charset.decode(&bytes));
    }
    decoded.push_str(rest);
    Ok(decoded)
}

/// `Integer.parseInt` of two hexadecimal digits, the first of which may be a sign.
fn escaped_byte(digits: &str) -> Result<u8, String> {
    const PATTERN: &str = "escape (%) pattern";
    let mut chars = digits.chars();
    let (Some(first), Some(second)) = (chars.next(), chars.next()) else {
        return Err(format!("URLDecoder: Incomplete trailing {PATTERN}"));
    };
    let illegal = |why: String| Err(format!("URLDecoder: Illegal hex characters in {PATTERN} - {why}"));
    match (first.to_digit(16), second.to_digit(16)) {
        (Some(first), Some(second)) => Ok((first * 16 + second) as u8),
        (None, Some(second)) if first == '+' || (first == '-' && second == 0) => Ok(second as u8),
        (None, Some(_)) if first == '-' => illegal("negative value".to_owned()),
        (first_digit, _) => {
            let index = usize::from(first_digit.is_some() || matches!(first, '+' | '-'));
            illegal(format!("Error at index {index} in: \"{digits}\""))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn string_hash_equals_the_jvm() {
        // compat/spec/distro.md §4
        for (text, hash) in [
            ("DEFAULT_GROUP@@h1-a", -1251926434),
            ("DEFAULT_GROUP@@nacos.test.1", -301437168),
            ("DEFAULT_GROUP@@order-service", 490904149),
            ("g@@x", 3132081),
            ("polygenelubricants", i32::MIN),
            ("", 0),
            ("DEFAULT_GROUP@@服务", 1863218037),
            ("DEFAULT_GROUP@@😀", 1864151972),
        ] {
            assert_eq!(string_hash(text), hash, "{text}");
        }
    }

    #[test]
    fn texts_are_ordered_like_in_java() {
        assert_eq!(compare("😀", "｡"), Ordering::Less);
        assert_eq!(compare("中", "｡"), Ordering::Less);
        assert_eq!(compare("a", "中"), Ordering::Less);
        assert_eq!(compare("中", "a"), Ordering::Greater);
        assert_eq!(compare("10.0.0.2:80:", "10.0.0.2:8080:"), Ordering::Greater);
    }

    #[test]
    fn doubles_print_like_java() {
        for (value, text) in [
            (1.0, "1.0"),
            (0.01, "0.01"),
            (100.25, "100.25"),
            (10000.0, "10000.0"),
            (1.0 / 3.0, "0.3333333333333333"),
            (5.0e-4, "5.0E-4"),
            (1.0e7, "1.0E7"),
            (-1.0, "-1.0"),
            (f64::NAN, "NaN"),
            (0.0, "0.0"),
        ] {
            assert_eq!(double_text(value), text);
        }
        assert_eq!(float_text(0.1), "0.1");
        assert_eq!(float_text(0.7), "0.7");
    }

    #[test]
    fn numbers_parse_like_java() {
        assert_eq!(parse_int("+80"), Ok(80));
        assert_eq!(parse_int("٨٠"), Ok(80));
        assert_eq!(parse_int("-2147483648"), Ok(i32::MIN));
        assert_eq!(parse_int("2147483648"), Err("For input string: \"2147483648\"".to_owned()));
        assert!(parse_int("").is_err() && parse_int("-").is_err() && parse_int("8 0").is_err());
        assert_eq!(parse_long("9223372036854775807"), Ok(i64::MAX));
        for (text, value) in [("1e3", 1000.0), ("1d", 1.0), ("0x1p3", 8.0), (" .5 ", 0.5), ("5.", 5.0), ("-1", -1.0)] {
            assert_eq!(parse_double(text), Ok(value), "{text}");
        }
        assert!(parse_double("NaN").is_ok_and(f64::is_nan));
        assert!(parse_double("inf").is_err() && parse_double("nan").is_err() && parse_double("1,5").is_err());
        assert_eq!(parse_double(" "), Err("empty String".to_owned()));
        assert_eq!(
            (decode_int("010"), decode_int("0x1F"), decode_int("-5"), decode_int("--5")),
            (Some(8), Some(31), Some(-5), None)
        );
    }

    #[test]
    fn split_drops_trailing_empties() {
        assert_eq!(split("g@@", "@@"), ["g"]);
        assert_eq!(split("@@x", "@@"), ["", "x"]);
        assert!(split("@@", "@@").is_empty());
        assert_eq!(split("", "@@"), [""]);
    }

    #[test]
    fn urls_are_encoded_as_java_does() {
        assert_eq!(url_encode("a b+c*~-_.é"), "a+b%2Bc*%7E-_.%C3%A9");
    }
}
