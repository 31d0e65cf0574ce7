//! Reads lines of bounded length, so that input without newlines cannot exhaust memory.

use std::io::{self, BufRead, Read};

use palisade_engine::BATCH_BYTES_MAX;

/// No record is longer than a batch. The batch builders check the exact limit, which is a little
/// lower.
pub(crate) const RECORD_BYTES_MAX: usize = BATCH_BYTES_MAX;

/// A short binary record can have this many zero bytes in the places of those of UTF-16.
const ZEROS_BY_CHANCE: usize = 2;
/// The Latin, Greek, Cyrillic, Hebrew and Arabic letters of UTF-16 have no higher first byte.
const ALPHABETS_HIGH_BYTE_MAX: u8 = 0x06;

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

/// Returns whether the first line of an input is text in UTF-16 or UTF-32, whatever its script.
/// `rest` is the input that is at hand behind the line's end.
pub(crate) fn starts_wide_text(line: &[u8], rest: &[u8]) -> bool {
    // In little-endian text, a zero byte follows every line feed, and the length is even.
    let is_little_endian = line.len().is_multiple_of(2)
        && line.first() != Some(&0)
        && rest.first() == Some(&0)
        && !rest.len().is_multiple_of(2)
        && rest.last() != Some(&b'\n');
    // In big-endian text, the line ends with the high byte of its line feed.
    let is_big_endian = match line.split_last() {
        Some((0, text)) if text.len() > 1 && text.len().is_multiple_of(2) => {
            text.iter().step_by(2).all(|high| *high <= ALPHABETS_HIGH_BYTE_MAX)
                && text.iter().any(|byte| *byte >= b' ')
        }
        _ => false,
    };
    is_utf16(line) || is_little_endian || is_big_endian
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
    fn wide_text_is_recognised_by_its_line_ends() {
        let is_wide = |input: &[u8]| {
            let end = input.iter().position(|byte| *byte == b'\n').unwrap();
            starts_wide_text(&input[..end], &input[end + 1..])
        };

        for text in ["ключ:1\nключ:2\n", "1\n2\n3\n", "\nfirst\n", "鍵:1\n"] {
            let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
            let utf32 = Vec::from_iter(text.chars().map(u32::from).flat_map(u32::to_le_bytes));
            assert_eq!(
                [&utf16[..], &utf32[..], text.as_bytes()].map(is_wide),
                [true, true, false],
                "{text}"
            );
        }
        assert!(is_wide(&Vec::from_iter("ключ:1\n".encode_utf16().flat_map(u16::to_be_bytes))));
        for binary in [&b"ab\n\0cd\n"[..], b"ab\n\0c\n", b"\0abc\n\0de", b"ab\0\n", b"\0\0\0\n"] {
            assert!(!is_wide(binary), "{binary:?}");
        }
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
