//! The records that quickstart appends: lines of a file, of standard input, or of the text files
//! here.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};

use crate::lines::read_line;

/// How many records the default input is repeated to.
pub(crate) const RECORDS_DEFAULT: usize = 1_000_000;

const LINES_GENERATED: usize = 100_000;

/// The limit on text read from the current directory. It is enough for any source tree.
const DIRECTORY_BYTES_MAX: usize = 64 << 20;

/// The maximum directory depth at which text files are read.
const DIRECTORY_DEPTH_MAX: usize = 8;

/// Lines of text, which may be repeated to reach the number of records.
#[derive(Debug)]
pub(crate) struct Input {
    text: Vec<u8>,
    lines: Vec<Range<usize>>,
    records: usize,
    /// A description of where the lines came from.
    pub(crate) source: String,
}

impl Input {
    /// Reads a file, or standard input for `-`. Each line becomes exactly one record.
    pub(crate) fn from_path(path: &Path) -> anyhow::Result<Input> {
        let (text, source) = if path == Path::new("-") {
            let text = read_lines(std::io::stdin().lock()).context("reading standard input")?;
            (text, "standard input".to_owned())
        } else {
            let text = fs::File::open(path).and_then(|file| read_lines(BufReader::new(file)));
            (
                text.with_context(|| format!("reading {}", path.display()))?,
                path.display().to_string(),
            )
        };
        let lines = lines_of(&text);
        if lines.is_empty() {
            bail!("{source} has no lines to append");
        }
        Ok(Input { records: lines.len(), text, lines, source })
    }

    /// Reads the text files of a directory, repeated to [`RECORDS_DEFAULT`] records. Without any,
    /// the records are generated.
    pub(crate) fn from_directory(directory: &Path) -> anyhow::Result<Input> {
        let mut text = Vec::new();
        let files = collect_text(directory, &mut text)?;
        let lines = lines_of(&text);
        if lines.is_empty() {
            return Ok(Input::generated());
        }
        let source = format!(
            "{} lines of {files} text files in {}, repeated",
            lines.len(),
            directory.display()
        );
        Ok(Input { records: RECORDS_DEFAULT.max(lines.len()), text, lines, source })
    }

    /// Makes distinct lines of different lengths, so that the check notices a misplaced record.
    fn generated() -> Input {
        let line = |number: usize| format!("record {number} {}\n", ".".repeat(number % 64));
        let text = (0..LINES_GENERATED).map(line).collect::<String>().into_bytes();
        let source = format!("{LINES_GENERATED} generated lines, repeated");
        Input { records: RECORDS_DEFAULT, lines: lines_of(&text), text, source }
    }

    /// Returns the number of records, including repeats.
    pub(crate) fn records(&self) -> usize {
        self.records
    }

    /// Returns record `number`. Numbers wrap around after the last line.
    pub(crate) fn record(&self, number: usize) -> &[u8] {
        &self.text[self.lines[number % self.lines.len()].clone()]
    }
}

/// Reads all lines, each with a line end, and stops at the first one that is too long for a record.
fn read_lines(mut input: impl BufRead) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut line = Vec::new();
    while read_line(&mut input, &mut line)? {
        text.extend_from_slice(&line);
        text.push(b'\n');
    }
    Ok(text)
}

/// Splits at newlines. The last line needs no newline, and a trailing newline adds no empty line.
fn lines_of(text: &[u8]) -> Vec<Range<usize>> {
    let mut lines = Vec::new();
    let mut start = 0;
    for (at, _) in text.iter().enumerate().filter(|(_, byte)| **byte == b'\n') {
        lines.push(start..at);
        start = at + 1;
    }
    if start < text.len() {
        lines.push(start..text.len());
    }
    lines
}

/// Appends every text file below `directory` to `text`. Skips hidden files, build output and
/// unreadable files.
fn collect_text(directory: &Path, text: &mut Vec<u8>) -> anyhow::Result<usize> {
    let mut files = 0;
    let mut waiting = vec![(directory.to_owned(), 0)];
    while let Some((directory, depth)) = waiting.pop() {
        let entries = match sorted_entries(&directory) {
            Err(error) if depth == 0 => return Err(error),
            entries => entries.unwrap_or_default(),
        };
        for path in entries {
            let Ok(kind) = fs::symlink_metadata(&path) else { continue };
            if kind.is_dir() && depth < DIRECTORY_DEPTH_MAX {
                waiting.push((path, depth + 1));
            } else if kind.is_file()
                // Reading a file that reports no length, as in /proc, may block forever.
                && kind.len() > 0
                && text.len() + file_bytes(&kind) <= DIRECTORY_BYTES_MAX
            {
                let Ok(bytes) = fs::read(&path) else { continue };
                if std::str::from_utf8(&bytes).is_ok_and(|text| !text.contains('\0')) {
                    files += usize::from(!bytes.is_empty());
                    text.extend_from_slice(&bytes);
                    if text.last().is_some_and(|byte| *byte != b'\n') {
                        text.push(b'\n');
                    }
                }
            }
        }
    }
    Ok(files)
}

fn file_bytes(kind: &fs::Metadata) -> usize {
    usize::try_from(kind.len()).unwrap_or(usize::MAX / 2)
}

fn sorted_entries(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    let entries =
        fs::read_dir(directory).with_context(|| format!("listing {}", directory.display()))?;
    for entry in entries {
        let entry = entry.with_context(|| format!("listing {}", directory.display()))?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if !name.starts_with('.') && name != "target" && name != "node_modules" {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_lines_are_records_and_the_closing_line_end_is_not() {
        let text = b"a\n\nb\n";

        let lines = lines_of(text);

        assert_eq!(lines, [0..1, 2..2, 3..4]);
        assert_eq!(lines_of(b"a\nb"), [0..1, 2..3]);
        assert!(lines_of(b"").is_empty());
    }

    #[test]
    fn directory_input_skips_binary_and_hidden_files_and_repeats() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("one.txt"), "first\nsecond").unwrap();
        fs::write(directory.path().join("two.bin"), [0, 159, 146, 150]).unwrap();
        fs::write(directory.path().join(".hidden"), "hidden\n").unwrap();

        let input = Input::from_directory(directory.path()).unwrap();

        assert_eq!(input.records(), RECORDS_DEFAULT);
        assert_eq!(input.record(0), b"first");
        assert_eq!(input.record(1), b"second");
        assert_eq!(input.record(2), b"first");
    }

    #[test]
    fn directory_without_text_gives_generated_records() {
        let directory = tempfile::tempdir().unwrap();

        let input = Input::from_directory(directory.path()).unwrap();

        assert_eq!(input.records(), RECORDS_DEFAULT);
        assert_ne!(input.record(0), input.record(1));
    }
}
