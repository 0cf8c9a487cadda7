//! CRC-64/ECMA-182, the checksum of JRaft, and of the journal.

use crc_fast::{CrcAlgorithm, Digest};

pub(crate) fn digest() -> Digest {
    Digest::new(CrcAlgorithm::Crc64Ecma182)
}

pub(crate) fn checksum(bytes: &[u8]) -> u64 {
    crc_fast::checksum(CrcAlgorithm::Crc64Ecma182, bytes)
}
