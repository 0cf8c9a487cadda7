//! Reads request bodies with a length or in chunks.

use bytes::Buf;

/// Maximum bytes of chunk extensions and trailers of one request, which are read and ignored. Tomcat has the same limit
/// for each.
const IGNORED_BYTES_MAX: usize = 8192;

/// The framing of a body, and how far it was read.
#[derive(Debug, Clone)]
pub struct Transfer {
    place: Place,
    /// Bytes of extensions and trailers that were read.
    ignored: usize,
}

#[derive(Debug, Clone, Copy)]
enum Place {
    /// In a body with a length: bytes that are left.
    Sized(u64),
    /// In the size of a chunk.
    Size { digits: u8, size: u32 },
    /// In the extension after this size.
    Extension(u32),
    /// Between CR and LF after this size.
    SizeEnd(u32),
    /// In a chunk: bytes that are left.
    Chunk(u32),
    /// Between CR and LF after a chunk.
    ChunkEnd,
    /// At the beginning of a line after the last chunk.
    Trailers,
    /// In a trailer.
    Trailer,
    /// Between CR and LF of the blank line at the end.
    End,
}

/// The next part of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece {
    /// This many bytes of data, at the beginning of the input.
    Data(usize),
    /// More input is needed.
    Missing,
    /// The body is complete.
    End,
}

/// The framing of a chunked body is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Malformed;

impl Transfer {
    /// A body with this length.
    pub(crate) fn sized(bytes: u64) -> Self {
        Transfer { place: Place::Sized(bytes), ignored: 0 }
    }

    /// A body in chunks.
    pub(crate) fn chunked() -> Self {
        Transfer { place: Place::Size { digits: 0, size: 0 }, ignored: 0 }
    }

    /// The bytes that are left. `None` for a body in chunks.
    pub fn left(&self) -> Option<u64> {
        match self.place {
            Place::Sized(left) => Some(left),
            _ => None,
        }
    }

    /// Skips the framing at the beginning of `input`, and returns the part that follows. The caller must remove data
    /// from `input` before the next call.
    ///
    /// # Errors
    /// When Tomcat would refuse the framing.
    pub fn next(&mut self, input: &mut impl Buf) -> Result<Piece, Malformed> {
        loop {
            let here = input.remaining();
            match &mut self.place {
                Place::Sized(0) => return Ok(Piece::End),
                _ if here == 0 => return Ok(Piece::Missing),
                Place::Sized(left) => {
                    let data = usize::try_from(*left).unwrap_or(usize::MAX).min(here);
                    *left -= data as u64;
                    return Ok(Piece::Data(data));
                }
                Place::Chunk(left @ 1..) => {
                    let data = usize::try_from(*left).unwrap_or(usize::MAX).min(here);
                    *left -= data as u32;
                    return Ok(Piece::Data(data));
                }
                place => *place = place.after(input.get_u8(), &mut self.ignored)?,
            }
        }
    }
}

impl Place {
    /// The state after a byte of the framing. Lines must end with CR and LF, except trailers.
    fn after(self, byte: u8, ignored: &mut usize) -> Result<Self, Malformed> {
        Ok(match (self, byte) {
            (Place::Size { digits: 1.., size }, b'\r') | (Place::Extension(size), b'\r') => Place::SizeEnd(size),
            (Place::Size { digits: 1.., size }, b';') => Place::Extension(size),
            (Place::Size { digits: digits @ ..8, size }, _) => {
                let digit = char::from(byte).to_digit(16).ok_or(Malformed)?;
                Place::Size { digits: digits + 1, size: size << 4 | digit }
            }
            (Place::SizeEnd(0), b'\n') | (Place::Trailer, b'\n') => Place::Trailers,
            (Place::SizeEnd(size @ ..0x8000_0000), b'\n') => Place::Chunk(size),
            (Place::Chunk(_), b'\r') => Place::ChunkEnd,
            (Place::ChunkEnd, b'\n') => Place::Size { digits: 0, size: 0 },
            (Place::Trailers, b'\r') => Place::End,
            (Place::End, b'\n') => Place::Sized(0),
            (Place::Extension(_) | Place::Trailers, b'\n') => return Err(Malformed),
            (Place::Extension(_) | Place::Trailers | Place::Trailer, _) if *ignored < IGNORED_BYTES_MAX => {
                *ignored += 1;
                if let Place::Trailers = self { Place::Trailer } else { self }
            }
            _ => return Err(Malformed),
        })
    }
}
