//! Creates a partition: its row, and a directory once it needs a segment file.

use std::rc::Rc;

use crate::format::{Checkpoint, Doubt};
use crate::id::{Epoch, Offset};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::promise::FirstPromise;
use crate::partition::api::settings::PartitionSpec;
use crate::partition::log::{LogContext, PartitionLog};
use crate::partition::store::checkpoint::row_writer::RowWriter;
use crate::partition::store::layout::{create_partition_directory, partition_directory};

impl PartitionLog {
    /// Durably creates a partition, optionally with its first promise.
    pub(crate) async fn create(
        context: Rc<LogContext>,
        spec: PartitionSpec,
        promise: Option<FirstPromise>,
    ) -> Result<Rc<PartitionLog>, DiskError> {
        let mut store = RowWriter::default();
        let mut checkpoint = first_checkpoint(&spec, store.next_sequence());
        if let Some(FirstPromise { epoch, descriptor }) = promise {
            checkpoint.loss_generation = descriptor.loss_generation;
            checkpoint.promise = epoch;
            checkpoint.descriptor = Some(descriptor);
        }
        let directory = partition_directory(&context.directory, &spec.id);
        store.write(&context, &checkpoint).await?;
        Ok(PartitionLog::from_checkpoint(context, directory, false, checkpoint, store))
    }

    /// Durably creates the partition's directory, for its first segment file.
    pub(in crate::partition::store) async fn create_directory(&self) -> Result<(), DiskError> {
        if self.files.has_directory() {
            return Ok(());
        }
        let (context, syncs) = (&self.context, &self.context.store.parent_syncs);
        syncs.check()?;
        create_partition_directory(&context.disk, &context.directory, &self.id).await?;
        // From the inside out: an entry is durable only if all its parent entries are.
        for above in self.directory.ancestors().skip(1).take(3) {
            let sync = async || context.disk.sync_directory(above).await;
            if let Err(error) = syncs.note(context.with_file_descriptor(sync).await) {
                if !error.is_out_of_files() {
                    self.remove_new_directories().await;
                }
                return Err(error);
            }
        }
        self.files.note_directory();
        Ok(())
    }

    /// Removes the empty directories whose entries a failed fsync may have lost. The next process
    /// would reuse them, and its own fsync would succeed without writing those entries.
    async fn remove_new_directories(&self) {
        for directory in self.directory.ancestors().take(3) {
            if let Err(error) = self.context.disk.remove_directory(directory).await {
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
        producers: Vec::new(),
        closed: Vec::new(),
        quarantined: Vec::new(),
        active: None,
        next: None,
        settings: spec.settings.bounded().to_stored(),
        journal: None,
        doubt: Doubt::default(),
        committed_generation: 0,
        boot: None,
    }
}
