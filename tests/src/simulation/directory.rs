//! A node's data directory: its simulated disk, and the history that the real agent keeps in a
//! file.
//!
//! A copy of this value is a backup or a clone.

use std::path::Path;

use palisade_engine::id;
use palisade_engine::id::Position;
use palisade_engine_format::Identity;
use palisade_engine_simulation::{SimulatedMachine, SimulatedRuntime};
use palisade_sidecar_metadata::state::{DirectoryHistory, StorageId};
use uuid::Uuid;

/// Where the engine keeps its files.
pub(super) const DIRECTORY: &str = "/data";

#[derive(Clone, Debug)]
pub(super) struct Directory {
    pub(super) machine: SimulatedMachine,
    /// The ordinal of this storage id on the node, from 0.
    pub(super) storage: u32,
    pub(super) history: DirectoryHistory,
    /// The number of changes to the history. The simulation uses it to recognise a stale copy.
    pub(super) age: u64,
    /// Whether this is a stale copy that has not taken a new storage id yet.
    pub(super) is_old_copy: bool,
}

impl Directory {
    /// An empty directory on `machine` with the node's storage id number `storage`.
    pub(super) fn empty(machine: SimulatedMachine, storage: u32) -> Directory {
        let history = DirectoryHistory::new(storage_id(&machine, storage), 0);
        Directory { machine, storage, history, age: 0, is_old_copy: false }
    }

    /// Copies the directory as it is on the device now.
    pub(super) fn snapshot(&self, runtime: &SimulatedRuntime) -> Directory {
        Directory { machine: self.machine.snapshot(runtime), ..self.clone() }
    }

    /// Records a start; `start` is never used twice on a node.
    pub(super) fn begin(&mut self, start: u32) {
        self.history.begin(start.into());
        self.age += 1;
    }

    pub(super) fn advance(&mut self) {
        self.history.advance();
        self.age += 1;
    }

    /// Takes a new storage id and keeps all files, as a node does when it learns that its directory
    /// is stale.
    pub(super) fn renew(&mut self, storage: u32) {
        *self = Directory::empty(self.machine.clone(), storage);
        let disk = self.machine.storage();
        let path = Path::new(DIRECTORY).join("identity");
        let found = disk.read_file(&path).expect("backups are taken of running nodes");
        let found = Identity::decode(&found).expect("an open engine has synced its identity");
        let storage = id::StorageId(self.history.storage().0.as_u128());
        let changed = Identity { storage, ..found }.encode();
        disk.corrupt(&path, Position::ZERO, &changed).expect("the file was just read");
    }
}

fn storage_id(machine: &SimulatedMachine, storage: u32) -> StorageId {
    let std::net::IpAddr::V4(host) = machine.host() else {
        unreachable!("simulated hosts have IPv4 addresses")
    };
    StorageId(Uuid::from_u128(u128::from(host.octets()[3]) << 64 | u128::from(storage + 1)))
}
