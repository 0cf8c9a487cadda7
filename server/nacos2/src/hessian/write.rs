//! Writes the plainest form of a value: no short forms and no references.

use std::sync::Arc;

use indexmap::IndexSet;

use super::{Class, Value};

/// Units or bytes in one chunk of a text or a binary.
const CHUNK: usize = 0x8000;

pub(crate) fn encode(value: &Value) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.value(value);
    writer.out
}

#[derive(Default)]
struct Writer {
    out: Vec<u8>,
    classes: IndexSet<Arc<Class>>,
}

impl Writer {
    fn tagged(&mut self, tag: u8, bytes: &[u8]) {
        self.out.push(tag);
        self.out.extend_from_slice(bytes);
    }

    fn count(&mut self, count: usize) {
        self.tagged(b'I', &i32::try_from(count).unwrap_or(i32::MAX).to_be_bytes());
    }

    /// Writes chunks with the first tag, and the last chunk with the second.
    fn chunks<T: Copy>(&mut self, mut items: &[T], tags: [u8; 2], write: impl Fn(&mut Vec<u8>, T)) {
        loop {
            let chunk;
            (chunk, items) = items.split_at(items.len().min(CHUNK));
            self.tagged(tags[usize::from(items.is_empty())], &(chunk.len() as u16).to_be_bytes());
            chunk.iter().for_each(|item| write(&mut self.out, *item));
            if items.is_empty() {
                return;
            }
        }
    }

    fn text(&mut self, text: &str) {
        self.chunks(&text.encode_utf16().collect::<Vec<_>>(), *b"RS", |out, unit| {
            let further = |shift: u16| 0x80 | (unit >> shift & 0x3f) as u8;
            match unit {
                ..0x80 => out.push(unit as u8),
                0x80..0x800 => out.extend([0xc0 | (unit >> 6) as u8, further(0)]),
                _ => out.extend([0xe0 | (unit >> 12) as u8, further(6), further(0)]),
            }
        });
    }

    /// Begins a collection with the first tag, or with the second and the name of its class.
    fn begin(&mut self, tags: [u8; 2], kind: &str) {
        self.out.push(tags[usize::from(!kind.is_empty())]);
        if !kind.is_empty() {
            self.text(kind);
        }
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Null => self.out.push(b'N'),
            Value::Bool(flag) => self.out.push(if *flag { b'T' } else { b'F' }),
            Value::Int(number) => self.tagged(b'I', &number.to_be_bytes()),
            Value::Long(number) => self.tagged(b'L', &number.to_be_bytes()),
            Value::Double(number) => self.tagged(b'D', &number.to_be_bytes()),
            Value::Date(ms) => self.tagged(b'J', &ms.to_be_bytes()),
            Value::Text(text) => self.text(text),
            Value::Binary(bytes) => self.chunks(bytes, *b"AB", Vec::push),
            Value::List(kind, items) => {
                self.begin(*b"XV", kind);
                self.count(items.len());
                items.iter().for_each(|item| self.value(item));
            }
            Value::Map(kind, pairs) => {
                self.begin(*b"HM", kind);
                pairs.iter().flat_map(|(key, value)| [key, value]).for_each(|it| self.value(it));
                self.out.push(b'Z');
            }
            Value::Object(class, values) => {
                let (index, is_new) = self.classes.insert_full(Arc::clone(class));
                if is_new {
                    self.out.push(b'C');
                    self.text(&class.name);
                    self.count(class.fields.len());
                    class.fields.iter().for_each(|name| self.text(name));
                }
                self.out.push(b'O');
                self.count(index);
                values.iter().for_each(|value| self.value(value));
            }
        }
    }
}
