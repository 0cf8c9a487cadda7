//! A JSON array in a request whose length is checked while it is parsed, so that a huge array cannot use up memory.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use tandem_java::jackson::{Jackson, Lenient};

/// The maximum number of instances or configurations in one request.
pub(super) const LIST_MAX: usize = 10_000;

/// A list of at most [`LIST_MAX`] values. JSON `null` is read as an empty list.
#[derive(Debug)]
pub(super) struct BoundedList<T>(pub(super) Vec<T>);

impl<T> Default for BoundedList<T> {
    fn default() -> Self {
        BoundedList(Vec::new())
    }
}

impl<'de, T: Jackson<'de>> Jackson<'de> for BoundedList<T> {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        struct Items<T>(PhantomData<T>);
        impl<'de, T: Jackson<'de>> Visitor<'de> for Items<T> {
            type Value = BoundedList<T>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(formatter, "an array of at most {LIST_MAX} values")
            }

            fn visit_unit<E: Error>(self) -> Result<BoundedList<T>, E> {
                Ok(BoundedList::default())
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<BoundedList<T>, A::Error> {
                let mut list = Vec::new();
                while let Some(Lenient(item)) = items.next_element()? {
                    if list.len() == LIST_MAX {
                        return Err(A::Error::invalid_length(LIST_MAX + 1, &self));
                    }
                    list.push(item);
                }
                Ok(BoundedList(list))
            }
        }
        json.deserialize_any(Items(PhantomData))
    }
}
