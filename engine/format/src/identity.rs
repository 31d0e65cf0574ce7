//! The block that identifies a data directory as that of a standalone engine or of a cluster node.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 24 | wrapped header, magic `PIDN`, version 1, or 2 if the directory has `shared/` |
//! | 24 | 1 | mode: 1 standalone, 2 cluster |
//! | 25 | 16 | cluster id, 0 when standalone |
//! | 41 | 4 | node id |
//! | 45 | 16 | storage id, random |
//! | 61 | | zeros to the end of the block |

use super::envelope::Envelope;
use super::error::{FormatError, Structure};
use super::fields::FieldVec;
use crate::id::{BLOCK_BYTES, NodeId, StorageId};

const ENVELOPE: Envelope = Envelope::of_payload(Structure::Identity, *b"PIDN", 1);

/// The same fields. A release that knows no tables rejects this version, instead of opening the
/// directory without most of its partitions.
const WITH_SHARED: Envelope = Envelope { version: 2, ..ENVELOPE };

/// The name of the identity file.
pub const IDENTITY: &str = "identity";

/// The kind of engine that may open a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryMode {
    /// A standalone engine, which grants itself ownership of its partitions.
    Standalone,
    /// A node of the given cluster, whose coordinator grants ownership.
    Cluster {
        /// The cluster's id.
        cluster: u128,
    },
}

/// The identity of a data directory. It is written once, when the directory is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The kind of engine that may open the directory.
    pub mode: DirectoryMode,
    /// The node that the directory belongs to.
    pub node: NodeId,
    /// The storage id. Replica sets identify this directory's replicas by it.
    pub storage: StorageId,
}

impl Identity {
    /// Encodes the identity as one whole block.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.encode_in(ENVELOPE)
    }

    /// Encodes the identity of a directory that has tables.
    #[doc(hidden)]
    pub fn encode_shared(&self) -> Vec<u8> {
        self.encode_in(WITH_SHARED)
    }

    /// Returns whether `bytes` are the identity of a directory that has tables.
    #[doc(hidden)]
    pub fn announces_shared(bytes: &[u8]) -> bool {
        WITH_SHARED.unwrap(bytes).is_ok()
    }

    fn encode_in(&self, envelope: Envelope) -> Vec<u8> {
        let (mode, cluster) = match self.mode {
            DirectoryMode::Standalone => (1, 0),
            DirectoryMode::Cluster { cluster } => (2, cluster),
        };
        let mut fields = FieldVec::default();
        fields.u8(mode);
        fields.u128(cluster);
        fields.u32(self.node.get());
        fields.u128(self.storage.0);
        let mut block = vec![0; BLOCK_BYTES];
        envelope.wrap_into(&fields.bytes, &mut block);
        block
    }

    /// Decodes the identity at the start of `bytes`.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the identity is invalid, and nothing in the directory may be changed.
    pub fn decode(bytes: &[u8]) -> Result<Identity, FormatError> {
        let mut fields = match WITH_SHARED.unwrap(bytes) {
            Err(FormatError::Field { field: "version", value: 1, .. }) => ENVELOPE.unwrap(bytes)?,
            fields => fields?,
        };
        let mode = fields.u8()?;
        let cluster = fields.u128()?;
        let mode = match mode {
            1 => DirectoryMode::Standalone,
            2 => DirectoryMode::Cluster { cluster },
            other => return Err(ENVELOPE.field("mode", u64::from(other))),
        };
        let node = fields.u32()?;
        let node = NodeId::new(node).ok_or_else(|| ENVELOPE.field("node", u64::from(node)))?;
        let storage = StorageId(fields.u128()?);
        fields.end()?;
        Ok(Identity { mode, node, storage })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::assert_golden;

    #[test]
    fn version_that_announces_tables_has_the_same_fields() {
        let mode = DirectoryMode::Cluster { cluster: 7 };
        let identity = Identity { mode, node: NodeId::STANDALONE, storage: StorageId(9) };

        let bytes = identity.encode_shared();

        assert_golden("identity.v2.bin", &bytes);
        assert_eq!(Identity::decode(&bytes).unwrap(), identity);
        assert!(Identity::announces_shared(&bytes));
        assert!(!Identity::announces_shared(&identity.encode()));
    }
}
