//! Opens the Raft log's database on the host's file system. redb opens and locks a real file
//! itself.

use std::io;
use std::path::Path;

use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::{File, Mode};
use redb::{Builder, Database, DatabaseError, StorageBackend};

pub(super) fn create(path: &Path) -> Result<Database, DatabaseError> {
    match host::simulated() {
        Some(_) => open(&Database::builder(), path),
        None => Database::create(path),
    }
}

pub(super) fn open(builder: &Builder, path: &Path) -> Result<Database, DatabaseError> {
    match host::simulated() {
        Some(host) => builder.create_with_backend(Backend(host.files().open(path, Mode::Update)?)),
        None => builder.open(path),
    }
}

#[derive(Debug)]
struct Backend(Box<dyn File>);

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        self.0.length()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.read(out, offset)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.set_length(length)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write(bytes, offset)
    }
}
