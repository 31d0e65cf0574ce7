//! Finds the structures in an intact file, and corrects their checksums after a change.
//! `docs/FORMAT.md` has the positions of the fields.

use std::ops::Range;

use palisade_engine_format::FRAME_ENTRY_BYTES;

const HEADER_CRC: Range<usize> = 8..12;
const WRAPPED_HEADER_BYTES: usize = 24;

#[derive(Clone, Debug)]
pub(super) struct Structure {
    header: Range<usize>,
    /// The position of the body's checksum, and the body.
    body: Option<(usize, Range<usize>)>,
    is_batch: bool,
}

impl Structure {
    /// Returns every structure in a file. An outer one comes before those that it contains.
    pub(super) fn find_all(file: &[u8]) -> Vec<Structure> {
        let starts = (0..file.len()).filter(|start| file[*start] == b'P');
        starts.filter_map(|start| Structure::at(file, start)).collect()
    }

    fn at(file: &[u8], start: usize) -> Option<Structure> {
        let field = |at| Some(u32::from_le_bytes(*file.get(start + at..)?.first_chunk()?) as usize);
        let header = start..start + (field(4)? >> 16);
        if header_crc(file.get(header.clone())?)? as usize != field(HEADER_CRC.start)? {
            return None;
        }
        let magic = &file[start..start + 4];
        let body = match magic {
            b"PBAT" => Some((start + 72, header.end..start + field(12)?)),
            b"PJFR" => {
                let table = start + field(56)?;
                Some((start + 60, table..table + field(12)? * FRAME_ENTRY_BYTES))
            }
            _ if header.len() == WRAPPED_HEADER_BYTES => {
                Some((start + 16, header.end..header.end + field(12)?))
            }
            _ => None,
        };
        Some(Structure { header, body, is_batch: magic == b"PBAT" })
    }

    /// Returns the position of a byte in the fields. Of a batch's records, only the start counts.
    pub(super) fn position(&self, number: usize) -> usize {
        let body = self.body.as_ref().map_or(0..0, |(_, body)| body.clone());
        let body_bytes = if self.is_batch { body.len().min(8) } else { body.len() };
        let number = number % (self.header.len() + body_bytes);
        self.header.clone().chain(body).nth(number).expect("it is below their length")
    }

    /// Corrects the checksums, unless the file has become too short.
    pub(super) fn seal(&self, file: &mut [u8]) {
        if let Some((at, body)) = self.body.clone()
            && let Some(crc) = file.get(body).map(crc32fast::hash)
        {
            file[at..at + 4].copy_from_slice(&crc.to_le_bytes());
        }
        if let Some(header) = file.get_mut(self.header.clone())
            && let Some(crc) = header_crc(header)
        {
            header[HEADER_CRC].copy_from_slice(&crc.to_le_bytes());
        }
    }

    pub(super) fn contains(&self, position: usize) -> bool {
        self.header.contains(&position)
            || self.body.as_ref().is_some_and(|(_, body)| body.contains(&position))
    }
}

fn header_crc(header: &[u8]) -> Option<u32> {
    let rest = header.get(HEADER_CRC.end..)?;
    Some(crc32fast::hash(&[&header[..HEADER_CRC.start], rest].concat()))
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::Checkpoint;

    use super::*;

    #[test]
    fn changed_checkpoint_decodes_only_after_it_is_sealed() {
        let is_checkpoint = |file: &Vec<u8>| Checkpoint::decode(file).is_ok();
        let mut file = crate::seeds::structures().into_iter().find(is_checkpoint).unwrap();
        let sequence = Checkpoint::decode(&file).unwrap().sequence;
        let structure = &Structure::find_all(&file)[0];

        file[structure.position(WRAPPED_HEADER_BYTES)] ^= 4;
        assert!(!is_checkpoint(&file));
        structure.seal(&mut file);

        assert_eq!(Checkpoint::decode(&file).unwrap().sequence, sequence ^ 4);
    }
}
