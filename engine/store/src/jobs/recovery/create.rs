//! Creates a partition: its row, and a directory once it needs a segment file.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::producers::ProducerList;
use palisade_engine_format::{Checkpoint, Descriptor, SuspectFlags};
use palisade_engine_io::disk::{Disk, DiskError};

use crate::log::row_writer::RowWriter;
use crate::log::{OpenedLog, StoredLog};
use crate::parts::files::streams::{create_partition_directory, partition_directory};
use crate::settings::PartitionSpec;
use crate::store::Store;

impl StoredLog {
    /// Durably creates a partition, optionally with its first promise.
    pub fn create(
        store: Rc<Store>,
        spec: PartitionSpec,
        promise: Option<(Epoch, Descriptor)>,
    ) -> LocalBoxFuture<'static, Result<OpenedLog, DiskError>> {
        Box::pin(async move {
            let mut writer = RowWriter::default();
            let mut checkpoint = first_checkpoint(&spec, writer.next_sequence());
            if let Some((epoch, descriptor)) = promise {
                checkpoint.loss_generation = descriptor.loss_generation;
                checkpoint.promise = epoch;
                checkpoint.descriptor = Some(descriptor);
            }
            let directory = partition_directory(&store.env.directory, &spec.id);
            writer.write(&store, &checkpoint).await?;
            Ok(StoredLog::from_checkpoint(store, directory, false, checkpoint, writer))
        })
    }

    /// Durably creates the partition's directory, for its first segment file.
    pub(crate) fn create_directory(&self) -> LocalBoxFuture<'_, Result<(), DiskError>> {
        Box::pin(async move {
            if self.files.has_directory() {
                return Ok(());
            }
            let store = &self.store;
            let syncs = &self.store.parent_syncs;
            syncs.check()?;
            create_partition_directory(&store.env.disk, &store.env.directory, &self.id).await?;
            // From the inside out: an entry is durable only if all its parent entries are.
            for above in self.directory.ancestors().skip(1).take(3) {
                let sync = async || store.env.disk.sync_directory(above).await;
                if let Err(error) = syncs.note(store.env.with_file_descriptor(sync).await) {
                    if !error.is_out_of_files() {
                        self.remove_new_directories().await;
                    }
                    return Err(error);
                }
            }
            self.files.note_directory();
            Ok(())
        })
    }

    /// Removes the empty directories whose entries a failed fsync may have lost. The next process
    /// would reuse them, and its own fsync would succeed without writing those entries.
    async fn remove_new_directories(&self) {
        for directory in self.directory.ancestors().take(3) {
            if let Err(error) = self.store.env.disk.remove_directory(directory).await {
                tracing::debug!(%error, "a directory stays after the failed fsync");
                return;
            }
        }
    }
}

fn first_checkpoint(spec: &PartitionSpec, sequence: u64) -> Checkpoint {
    Checkpoint {
        sequence,
        partition: spec.id,
        stream_name: spec.name.stream.clone(),
        clean: true,
        log_start: Offset::ZERO,
        next_offset: Offset::ZERO,
        committed: Offset::ZERO,
        promise: Epoch::NONE,
        descriptor: None,
        loss_generation: 0,
        epochs: Vec::new(),
        producers: ProducerList::default(),
        closed: Vec::new(),
        quarantined: Vec::new(),
        active: None,
        next: None,
        settings: spec.settings.bounded().to_stored(),
        journal: None,
        doubt: SuspectFlags::default(),
        committed_generation: 0,
        boot: None,
    }
}
