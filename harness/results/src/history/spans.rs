//! Serializes ascending numbers as text, `0-4,7`. The text is short, because most services are shown in full, and a run
//! has tens of thousands of looks.

use std::fmt::Write as _;

use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer, Serializer};

/// Upper limit for the numbers in a list; no service of a run has that many instances.
const NUMBERS_MAX: usize = 1_000_000;

pub(crate) fn serialize<S: Serializer>(numbers: &[u32], serializer: S) -> Result<S::Ok, S::Error> {
    let mut text = String::new();
    let mut rest = numbers;
    while let Some((&first, _)) = rest.split_first() {
        let length = rest.iter().zip(first..).take_while(|(number, expected)| **number == *expected).count();
        let comma = if text.is_empty() { "" } else { "," };
        // Writing to a string cannot fail.
        let _ = match length {
            1 => write!(text, "{comma}{first}"),
            _ => write!(text, "{comma}{first}-{}", first + (length as u32 - 1)),
        };
        rest = rest.get(length..).unwrap_or_default();
    }
    serializer.serialize_str(&text)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u32>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let mut numbers = Vec::new();
    for span in text.split(',').filter(|it| !it.is_empty()) {
        let (first, last) = span.split_once('-').unwrap_or((span, span));
        let (first, last): (u32, u32) =
            (first.parse().map_err(D::Error::custom)?, last.parse().map_err(D::Error::custom)?);
        if last < first || numbers.len() + (last - first) as usize > NUMBERS_MAX {
            return Err(D::Error::custom(format!("{span:?} is not a valid range")));
        }
        numbers.extend(first..=last);
    }
    Ok(numbers)
}
