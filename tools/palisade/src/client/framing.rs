//! Reads and writes records on standard input and output, as lines or with a length prefix.

use std::io::{self, BufRead, Write};

use crate::lines::{RECORD_BYTES_MAX, read_line};

/// How records are delimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    /// Each record ends with a newline, which is not part of it.
    Lines,
    /// Each record follows its length, a little-endian `u32`.
    Lengths,
}

impl Framing {
    pub(super) fn of(is_framed: bool) -> Framing {
        if is_framed { Framing::Lengths } else { Framing::Lines }
    }

    /// Reads the next record. Returns `false` at the end of the input.
    pub(super) fn read(self, input: &mut impl BufRead, record: &mut Vec<u8>) -> io::Result<bool> {
        record.clear();
        if self == Framing::Lines {
            return read_line(input, record);
        }
        if input.fill_buf()?.is_empty() {
            return Ok(false);
        }
        let mut length = [0; 4];
        input.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
        if length > RECORD_BYTES_MAX {
            let text = format!(
                "a record of {length} bytes is too large; is the input really length-prefixed?"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        record.resize(length, 0);
        input.read_exact(record)?;
        Ok(true)
    }

    pub(super) fn write(self, output: &mut impl Write, record: &[u8]) -> io::Result<()> {
        if self == Framing::Lines {
            output.write_all(record)?;
            return output.write_all(b"\n");
        }
        let length = u32::try_from(record.len()).map_err(io::Error::other)?;
        output.write_all(&length.to_le_bytes())?;
        output.write_all(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(framing: Framing, records: &[&[u8]]) -> Vec<Vec<u8>> {
        let mut bytes = Vec::new();
        for record in records {
            framing.write(&mut bytes, record).unwrap();
        }
        let mut input = bytes.as_slice();
        let mut record = Vec::new();
        let mut found = Vec::new();
        while framing.read(&mut input, &mut record).unwrap() {
            found.push(record.clone());
        }
        found
    }

    #[test]
    fn records_round_trip() {
        let lines: &[&[u8]] = &[b"one", b"", b"\xff two"];
        let any: &[&[u8]] = &[b"one\ntwo", b"", b"\n"];

        assert_eq!(round_trip(Framing::Lines, lines), lines);
        assert_eq!(round_trip(Framing::Lengths, any), any);
    }

    #[test]
    fn input_that_ends_within_a_record_is_an_error() {
        let mut record = Vec::new();

        assert!(Framing::Lengths.read(&mut &b"\x05\0\0\0abc"[..], &mut record).is_err());
        assert!(Framing::Lengths.read(&mut &b"not framed at all"[..], &mut record).is_err());
    }
}
