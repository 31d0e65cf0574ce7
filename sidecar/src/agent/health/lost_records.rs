//! The file `records-lost`, with a line of text for each loss that no other replica can repair.
//! Only the recovery that finds a loss knows of it. An operator accepts the loss by removing the
//! file.

use std::io;
use std::path::Path;

use palisade_engine::Engine;
use palisade_engine::status::PartitionOpened;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::Mode;
use palisade_sidecar_metadata::status::Finding;

const FILE_NAME: &str = "records-lost";

/// Describes the single replicas whose last records were missing when the engine opened.
pub(super) async fn find(engine: &Engine) -> String {
    let has_lost = |it: &&PartitionOpened| {
        it.recovery.as_ref().is_some_and(|it| it.lost_end.is_some() || it.is_cut)
    };
    let lost: Vec<_> = engine.report().partitions.iter().filter(has_lost).collect();
    let terms = engine.gate().terms(lost.iter().map(|it| it.id).collect()).await;
    let descriptors = terms.into_iter().map(|term| term?.descriptor);
    let single = lost
        .iter()
        .zip(descriptors)
        .filter(|(_, it)| it.as_ref().is_none_or(|it| it.set.members.len() == 1));
    single.map(|(it, _)| format!("{} from offset {}\n", it.name, it.log_end)).collect()
}

pub(super) fn append(directory: &Path, lines: &str) -> io::Result<()> {
    let files = host::files();
    let file = files.open(&directory.join(FILE_NAME), Mode::Update)?;
    file.write(lines.as_bytes(), file.length()?)?;
    file.sync_all()?;
    files.sync_directory(directory)
}

/// Returns the file's lines.
pub(super) fn read(directory: &Path) -> io::Result<String> {
    match host::files().read(&directory.join(FILE_NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        read => Ok(String::from_utf8_lossy(&read?).into_owned()),
    }
}

pub(super) fn finding(node: &str, lines: &str) -> Option<Finding> {
    let first = lines.lines().next()?;
    let what = format!(
        "files of node {node} were missing or damaged, so the only replica of {first} may have lost \
         acknowledged records; such losses: {}",
        lines.lines().count()
    );
    let advice = format!(
        "notify the producers and consumers, because the offsets are used again; then accept the \
         loss by removing the file `{FILE_NAME}` from the node's data directory"
    );
    Some(Finding::new("records_lost", what, &advice))
}
