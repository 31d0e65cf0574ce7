//! Reads lines of bounded length, so that input without newlines cannot exhaust memory.

use std::io::{self, BufRead, Read};

use palisade_engine::BATCH_BYTES_MAX;

/// No record is longer than a batch. The batch builders check the exact limit, which is a little
/// lower.
pub(crate) const RECORD_BYTES_MAX: usize = BATCH_BYTES_MAX;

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
