//! Creates a partition: a row of the table, or a directory with a checkpoint file.

use std::path::Path;
use std::rc::Rc;

use crate::format::{Checkpoint, Doubt};
use crate::id::{Epoch, Offset};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::promise::FirstPromise;
use crate::partition::api::settings::PartitionSpec;
use crate::partition::log::{LogContext, PartitionLog};
use crate::partition::store::checkpoint::file::{CHECKPOINT, CheckpointStore};
use crate::partition::store::layout::{create_partition_directory, partition_directory};

impl<D: Disk> PartitionLog<D> {
    /// Durably creates a partition, optionally with its first promise.
    pub(crate) async fn create(
        context: Rc<LogContext<D>>,
        spec: PartitionSpec,
        promise: Option<FirstPromise>,
    ) -> Result<Rc<PartitionLog<D>>, DiskError> {
        let shared = &context.store.shared;
        let is_in_table = shared.takes_new_partitions();
        let mut store = CheckpointStore::new(is_in_table);
        let mut checkpoint = first_checkpoint(&spec, store.next_sequence());
        if let Some(FirstPromise { epoch, descriptor }) = promise {
            checkpoint.loss_generation = descriptor.loss_generation;
            checkpoint.promise = epoch;
            checkpoint.descriptor = Some(descriptor);
        }
        let directory = partition_directory(&context.directory, &spec.id);
        if is_in_table {
            store.write(&context, &checkpoint).await?;
        } else {
            shared.unshared.add(1);
            let created =
                Box::pin(create_files(&context, &directory, &mut store, &checkpoint)).await;
            created.inspect_err(|_| shared.unshared.subtract(1))?;
        }
        Ok(PartitionLog::from_checkpoint(context, directory, !is_in_table, checkpoint, store))
    }

    /// Durably creates the directory of a partition with a row, for its first segment file.
    pub(in crate::partition::store) async fn create_directory(&self) -> Result<(), DiskError> {
        if !self.files.has_directory() {
            let context = &self.context;
            create_partition_directory(&context.disk, &context.directory, &self.id).await?;
            sync_names_above(context, &self.directory).await?;
            self.files.note_directory();
        }
        Ok(())
    }
}

async fn create_files<D: Disk>(
    context: &LogContext<D>,
    directory: &Path,
    store: &mut CheckpointStore,
    checkpoint: &Checkpoint,
) -> Result<(), DiskError> {
    let disk = &context.disk;
    create_partition_directory(disk, &context.directory, &checkpoint.partition).await?;
    if let Err(error) = store.write(context, checkpoint).await {
        // Do not leave an empty directory, which could be mistaken for a partition without its
        // checkpoint.
        if let Err(error) = disk.remove_directory(directory).await {
            tracing::debug!(%error, "cannot remove the directory after a failed creation");
        }
        return Err(error);
    }
    let sync = async || sync_names_above(context, directory).await;
    context.store.syncs.sync_new(&directory.join(CHECKPOINT), sync).await
}

/// Fsyncs from the inside out: an entry is durable only if all its parent entries are.
async fn sync_names_above<D: Disk>(
    context: &LogContext<D>,
    directory: &Path,
) -> Result<(), DiskError> {
    for above in directory.ancestors().skip(1).take(3) {
        context.with_file_descriptor(async || context.disk.sync_directory(above).await).await?;
    }
    Ok(())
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
