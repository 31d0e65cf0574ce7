//! The text with which a restore marks its unfinished streams, so that only it continues them.

use std::fmt;

use crate::manifest::SavedStream;

const WHOLE: &str = " whole";

/// Two checksums: of the stream's content, and of the names of all streams that are restored with
/// it. Release 0.3.0 wrote only the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    content: u32,
    plan: Option<u32>,
    /// All streams of the restore are whole, so some may be open.
    is_whole: bool,
}

impl Mark {
    /// Returns the mark of each stream.
    pub(super) fn of_all(streams: &[SavedStream]) -> Vec<Mark> {
        let names = Vec::from_iter(streams.iter().map(|it| it.name.as_str())).join(" ");
        let plan = Some(crc32fast::hash(names.as_bytes()));
        streams.iter().map(|it| Mark { content: checksum(it), plan, is_whole: false }).collect()
    }

    pub(crate) fn parse(text: &str) -> Option<Mark> {
        let mut words = text.split(' ').map(|word| u32::from_str_radix(word, 16).ok());
        let content = words.next()??;
        Some(Mark { content, plan: words.next().flatten(), is_whole: text.ends_with(WHOLE) })
    }

    /// Returns whether this marks a restore of `saved` under `name`.
    pub(super) fn is_of(self, saved: &SavedStream, name: &str) -> bool {
        self.content == checksum(&SavedStream { name: name.to_owned(), ..saved.clone() })
    }

    pub(super) fn whole(self) -> Mark {
        Mark { is_whole: true, ..self }
    }

    /// Returns whether this restore can continue a stream that has the mark `earlier`.
    pub(super) fn continues(self, earlier: Mark, is_queue: bool) -> bool {
        // Release 0.3.0 sent jobs under a random producer id, so they would be doubled.
        self.content == earlier.content && (earlier.plan.is_some() || !is_queue)
    }

    /// Jobs are sent under this id, by which a queue drops those that it already has.
    pub(crate) fn producer_id(self) -> u64 {
        u64::from(u32::from_be_bytes(*b"REST")) << 32 | u64::from(self.content)
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.content)?;
        self.plan.map_or(Ok(()), |plan| write!(f, " {plan:08x}"))?;
        f.write_str(if self.is_whole { WHOLE } else { "" })
    }
}

fn checksum(stream: &SavedStream) -> u32 {
    crc32fast::hash(&serde_json::to_vec(stream).expect("all keys are strings"))
}
