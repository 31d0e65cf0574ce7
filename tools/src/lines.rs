//! Reads lines of bounded length, so that input without newlines cannot exhaust memory.

use std::io::{self, BufRead, Read};

use palisade_engine::BATCH_BYTES_MAX;

/// No record is longer than a batch. The batch builders check the exact limit, which is a little
/// lower.
pub(crate) const RECORD_BYTES_MAX: usize = BATCH_BYTES_MAX;

/// A short binary record can have this many zero bytes in the places of those of UTF-16.
const ZEROS_BY_CHANCE: usize = 2;

/// Replaces `line` with the next line, without its line end. Returns `false` at the end of the
/// input. A line over [`RECORD_BYTES_MAX`] is an error, and the rest of it is not read.
pub(crate) fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    let read = input.take(RECORD_BYTES_MAX as u64 + 1).read_until(b'\n', line)?;
    if line.last() == Some(&b'\n') {
        line.pop();
    }
    if line.len() > RECORD_BYTES_MAX {
        let text = format!(
            "a line is longer than {RECORD_BYTES_MAX} bytes, too long for a record; does the input \
             have line ends?"
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    Ok(read > 0)
}

/// Returns whether a line is text in UTF-16, which Windows programs write. It then starts with a
/// byte order mark, or most of its characters have a zero byte on the same side.
pub(crate) fn is_utf16(line: &[u8]) -> bool {
    let zeros_from =
        |first: usize| line[first..].iter().step_by(2).filter(|byte| **byte == 0).count();
    let alternates = |first: usize| {
        zeros_from(1 - first) == 0 && zeros_from(first) > ZEROS_BY_CHANCE.max(line.len() / 4)
    };
    match line {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 0, 0xfe, 0xff, ..] => true,
        [0, _, ..] => alternates(0),
        [_, 0, ..] => alternates(1),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlong_line_is_refused_before_the_rest_of_it_is_read() {
        let text = vec![b'x'; 2 * RECORD_BYTES_MAX];
        let mut input = text.as_slice();

        let error = read_line(&mut input, &mut Vec::new()).unwrap_err();

        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert_eq!(input.len(), RECORD_BYTES_MAX - 1);
    }

    #[test]
    fn utf16_is_recognised_with_and_without_its_mark() {
        let utf16: [&[u8]; 4] = [b"\xff\xfea\0", b"\xfe\xff\0a", b"a\0:\0b\0", b"\0a\0:\0b\0"];
        let other: [&[u8]; 5] = [b"", b"\0", b"a\0b", b"a\0some value", b"\0\0\0\0"];

        assert_eq!(utf16.map(is_utf16), [true; 4]);
        assert_eq!(other.map(is_utf16), [false; 5]);
    }

    #[test]
    fn longest_line_empty_line_and_last_line_without_an_end_are_read() {
        let text = [&vec![b'x'; RECORD_BYTES_MAX][..], b"\n\nlast"].concat();
        let mut input = text.as_slice();
        let mut line = Vec::new();
        let mut lengths = Vec::new();

        while read_line(&mut input, &mut line).unwrap() {
            lengths.push(line.len());
        }

        assert_eq!(lengths, [RECORD_BYTES_MAX, 0, 4]);
    }
}
