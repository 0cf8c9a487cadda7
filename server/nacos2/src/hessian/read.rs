//! Reads every form of a value. References become shared copies.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};

use super::{Class, Value};

/// Deepest nesting. A snapshot has 7 levels.
pub(super) const DEPTH_MAX: usize = 32;
/// By how many times its own size, and by how many bytes more, references may let the input grow.
const GROWTH_MAX: (usize, usize) = (16, 1 << 20);

/// Reads one value, which must fill the bytes.
pub(crate) fn decode(bytes: &[u8]) -> Result<Value> {
    let growth_max = bytes.len().saturating_mul(GROWTH_MAX.0).saturating_add(GROWTH_MAX.1);
    let mut reader = Reader { rest: bytes, growth_max, ..Reader::default() };
    let value =
        reader.value(0).with_context(|| format!("invalid Hessian at byte {}", bytes.len() - reader.rest.len()))?;
    ensure!(reader.rest.is_empty(), "{} bytes follow a Hessian value", reader.rest.len());
    Ok(value)
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a [u8],
    types: Vec<Arc<str>>,
    classes: Vec<Arc<Class>>,
    /// Lists, maps and objects in the order in which they begin. `None` until one is complete.
    known: Vec<Option<Known>>,
    /// Bytes that references have stood for.
    growth: usize,
    growth_max: usize,
    /// The deepest level within the value that is being read.
    deepest: usize,
}

#[derive(Clone)]
struct Known {
    value: Value,
    bytes: usize,
    levels: usize,
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        let taken;
        (taken, self.rest) = self.rest.split_at_checked(count).context("the value is cut off")?;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.take(N)?.try_into()?)
    }

    fn byte(&mut self) -> Result<u8> {
        self.array().map(|[byte]| byte)
    }

    /// A number whose highest bits are in its tag, above `zero`.
    fn short(&mut self, tag: u8, zero: u8, bytes: usize) -> Result<i32> {
        let high = i32::from(tag) - i32::from(zero);
        Ok(self.take(bytes)?.iter().fold(high, |number, byte| number << 8 | i32::from(*byte)))
    }

    fn int(&mut self, tag: u8) -> Result<i32> {
        match tag {
            b'I' => self.array().map(i32::from_be_bytes),
            0x80..=0xbf => self.short(tag, 0x90, 0),
            0xc0..=0xcf => self.short(tag, 0xc8, 1),
            0xd0..=0xd7 => self.short(tag, 0xd4, 2),
            _ => bail!("{tag:#x} begins no number"),
        }
    }

    fn count(&mut self) -> Result<usize> {
        let tag = self.byte()?;
        Ok(self.int(tag)?.try_into()?)
    }

    /// Lengths count UTF-16 units, and each unit is encoded alone.
    fn text(&mut self, mut tag: u8) -> Result<Arc<str>> {
        let mut units = Vec::new();
        loop {
            let length = match tag {
                0x00..=0x1f => self.short(tag, 0, 0)?,
                0x30..=0x33 => self.short(tag, 0x30, 1)?,
                b'R' | b'S' => self.short(0, 0, 2)?,
                _ => bail!("{tag:#x} begins no text"),
            };
            for _ in 0..length {
                let (high, further) = match self.byte()? {
                    first @ 0x00..=0x7f => (first, 0),
                    first @ 0xc0..=0xdf => (first & 0x1f, 1),
                    first @ 0xe0..=0xef => (first & 0x0f, 2),
                    first => bail!("{first:#x} begins no character"),
                };
                units.push(
                    self.take(further)?.iter().fold(u16::from(high), |unit, it| unit << 6 | u16::from(it & 0x3f)),
                );
            }
            if tag != b'R' {
                return Ok(String::from_utf16_lossy(&units).into());
            }
            tag = self.byte()?;
        }
    }

    fn name(&mut self) -> Result<Arc<str>> {
        let tag = self.byte()?;
        self.text(tag)
    }

    fn binary(&mut self, mut tag: u8) -> Result<Value> {
        let mut bytes = Vec::new();
        loop {
            let length = match tag {
                0x20..=0x2f => self.short(tag, 0x20, 0)?,
                0x34..=0x37 => self.short(tag, 0x34, 1)?,
                b'A' | b'B' => self.short(0, 0, 2)?,
                _ => bail!("{tag:#x} continues no binary"),
            };
            bytes.extend_from_slice(self.take(length.try_into()?)?);
            if tag != b'A' {
                return Ok(Value::Binary(bytes.into()));
            }
            tag = self.byte()?;
        }
    }

    /// The class of a collection: a name, or the number of an earlier one.
    fn kind(&mut self) -> Result<Arc<str>> {
        if matches!(self.rest.first(), Some(b'I' | 0x80..)) {
            let name = self.count().map(|index| self.types.get(index).cloned())?.context("an unknown type")?;
            return self.grow(name.len()).map(|()| name);
        }
        self.name().inspect(|name| self.types.push(Arc::clone(name)))
    }

    fn grow(&mut self, bytes: usize) -> Result<()> {
        self.growth += bytes;
        ensure!(self.growth <= self.growth_max, "references stand for too much");
        Ok(())
    }

    fn reach(&mut self, depth: usize) -> Result<()> {
        ensure!(depth <= DEPTH_MAX, "values are nested more than {DEPTH_MAX} deep");
        self.deepest = self.deepest.max(depth);
        Ok(())
    }

    fn value(&mut self, depth: usize) -> Result<Value> {
        self.reach(depth)?;
        let mut tag = self.byte()?;
        while tag == b'C' {
            let (name, count) = (self.name()?, self.count()?);
            let fields = (0..count).map(|_| self.name()).collect::<Result<_>>()?;
            self.classes.push(Arc::new(Class { name, fields }));
            tag = self.byte()?;
        }
        Ok(match tag {
            b'N' => Value::Null,
            b'T' | b'F' => Value::Bool(tag == b'T'),
            b'I' | 0x80..=0xd7 => Value::Int(self.int(tag)?),
            b'L' => Value::Long(i64::from_be_bytes(self.array()?)),
            b'Y' => Value::Long(self.int(b'I')?.into()),
            0xd8..=0xef => Value::Long(self.short(tag, 0xe0, 0)?.into()),
            0xf0..=0xff => Value::Long(self.short(tag, 0xf8, 1)?.into()),
            0x38..=0x3f => Value::Long(self.short(tag, 0x3c, 2)?.into()),
            b'D' => Value::Double(f64::from_be_bytes(self.array()?)),
            0x5b | 0x5c => Value::Double((tag - 0x5b).into()),
            0x5d => Value::Double(i8::from_be_bytes(self.array()?).into()),
            0x5e => Value::Double(i16::from_be_bytes(self.array()?).into()),
            0x5f => Value::Double(0.001 * f64::from(self.int(b'I')?)),
            b'J' => Value::Date(i64::from_be_bytes(self.array()?)),
            b'K' => Value::Date(i64::from(self.int(b'I')?) * 60_000),
            0x00..=0x1f | 0x30..=0x33 | b'R' | b'S' => Value::Text(self.text(tag)?),
            0x20..=0x2f | 0x34..=0x37 | b'A' | b'B' => self.binary(tag)?,
            b'Q' => {
                let known = self.count().map(|index| self.known.get(index).cloned().flatten())?;
                let Known { value, bytes, levels } = known.context("a reference to no complete value")?;
                self.reach(depth + levels).and(self.grow(bytes)).map(|()| value)?
            }
            _ => {
                let (index, rest, growth) = (self.known.len(), self.rest.len(), self.growth);
                let outer = std::mem::replace(&mut self.deepest, depth);
                self.known.push(None);
                let value = self.composite(tag, depth + 1)?;
                let (bytes, levels) = (rest - self.rest.len() + self.growth - growth, self.deepest - depth);
                self.known[index] = Some(Known { value: value.clone(), bytes, levels });
                self.deepest = self.deepest.max(outer);
                value
            }
        })
    }

    fn composite(&mut self, tag: u8, depth: usize) -> Result<Value> {
        let is_typed = matches!(tag, b'M' | b'U' | b'V' | 0x70..=0x77);
        let kind = if is_typed { self.kind()? } else { Arc::default() };
        let count = match tag {
            b'H' | b'M' | b'U' | b'W' => None,
            b'O' | b'V' | b'X' => Some(self.count()?),
            0x60..=0x6f => Some(usize::from(tag & 0xf)),
            0x70..=0x7f => Some(usize::from(tag & 7)),
            _ => bail!("{tag:#x} begins no value"),
        };
        if matches!(tag, b'O' | 0x60..=0x6f) {
            let class = count.and_then(|index| self.classes.get(index)).cloned().context("an unknown class")?;
            return self.values(Some(class.fields.len()), depth).map(|values| Value::Object(class, values.into()));
        }
        let values = self.values(count, depth)?;
        if !matches!(tag, b'H' | b'M') {
            return Ok(Value::List(kind, values.into()));
        }
        let (pairs, []) = values.as_chunks() else { bail!("a key has no value") };
        Ok(Value::Map(kind, pairs.iter().map(|[key, value]| (key.clone(), value.clone())).collect()))
    }

    /// So many values, or all up to the end mark.
    fn values(&mut self, count: Option<usize>, depth: usize) -> Result<Vec<Value>> {
        let mut values = Vec::new();
        while count.map_or(self.rest.first() != Some(&b'Z'), |count| values.len() < count) {
            values.push(self.value(depth)?);
        }
        self.take(usize::from(count.is_none())).map(|_| values)
    }
}
