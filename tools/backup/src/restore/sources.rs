//! Chooses the backup from which each stream is restored.

use std::collections::{BTreeMap, BTreeSet};

use super::RestoreOptions;
use crate::BackupError::Refused;
use crate::Result;
use crate::error::describe;
use crate::manifest::SavedStream;
use crate::repository::Repository;
use crate::site::Existing;

/// The streams of a restore, each from the newest backup that has it.
#[derive(Debug, Default)]
pub(super) struct Sources {
    /// The newest of the backups that are used.
    pub(super) id: String,
    /// Each stream with the id of its backup, by name.
    pub(super) streams: BTreeMap<String, (SavedStream, String)>,
    pub(super) notes: Vec<String>,
}

impl Sources {
    pub(super) async fn find(repository: &Repository, options: &RestoreOptions) -> Result<Sources> {
        let mut ids = repository.find(options.backup.as_deref()).await?.into_iter();
        let mut sources = Sources::default();
        let is_named = !options.streams.is_empty();
        // `None` stands for every stream. The newest backup of all streams says which ones existed.
        let mut wanted = is_named.then(|| BTreeSet::from_iter(options.streams.iter().cloned()));
        while wanted.as_ref().is_none_or(|names| !names.is_empty())
            && let Some(id) = ids.next()
        {
            let manifest = repository.manifest(&id).await?;
            let omitted: BTreeSet<_> = manifest.omitted().map(str::to_owned).collect();
            let mut is_used = !is_named && sources.id.is_empty();
            for stream in manifest.streams {
                let is_wanted = wanted.as_mut().is_none_or(|names| names.remove(&stream.name));
                if is_wanted && !sources.streams.contains_key(&stream.name) {
                    sources.streams.insert(stream.name.clone(), (stream, id.clone()));
                    is_used = true;
                }
            }
            let lacking = omitted.into_iter().filter(|name| !sources.streams.contains_key(name));
            if wanted.is_none() && manifest.chosen.is_empty() && !manifest.is_uncertain {
                wanted = Some(lacking.collect());
            }
            if is_used && !is_named {
                sources
                    .notes
                    .extend(manifest.notes.iter().map(|it| format!("in backup {id}, {it}")));
            }
            if is_used && sources.id.is_empty() {
                sources.id = id;
            }
        }
        let missing = Vec::from_iter(wanted.unwrap_or_default()).join(" and ");
        match (missing.is_empty(), is_named) {
            (false, true) => return Err(Refused(format!("found no backup of {missing}"))),
            (false, false) => sources.notes.push(format!("found no backup of {missing}")),
            (true, _) => {}
        }
        if !is_named && options.backup.is_none() {
            sources.note_deleted(repository).await?;
        }
        Ok(sources)
    }

    /// Takes a stream whose restore was interrupted from the same backup again, even if a newer one
    /// exists by now.
    pub(super) async fn follow_marks(
        &mut self,
        repository: &Repository,
        existing: &BTreeMap<String, Existing>,
        options: &RestoreOptions,
    ) -> Result<()> {
        let mark_of = |name: &str| existing.get(options.name_of(name))?.mark;
        let is_marked = |it: &SavedStream| {
            mark_of(&it.name).is_some_and(|mark| mark.is_of(it, options.name_of(&it.name)))
        };
        let saved = self.streams.values().map(|it| &it.0);
        let outdated = saved.filter(|it| mark_of(&it.name).is_some() && !is_marked(it));
        let mut outdated: BTreeSet<_> = outdated.map(|it| it.name.clone()).collect();
        if outdated.is_empty() || options.backup.is_some() {
            return Ok(());
        }
        for id in repository.find(None).await? {
            for stream in repository.manifest(&id).await?.streams {
                if outdated.contains(&stream.name) && is_marked(&stream) {
                    self.notes.push(format!(
                        "{} continues from backup {id}; delete it to restore the newest instead",
                        options.name_of(&stream.name)
                    ));
                    outdated.remove(&stream.name);
                    self.streams.insert(stream.name.clone(), (stream, id.clone()));
                }
            }
        }
        Ok(())
    }

    /// Names the streams that were deleted before the newest backup of all streams.
    async fn note_deleted(&mut self, repository: &Repository) -> Result<()> {
        let mut deleted = BTreeSet::new();
        for id in repository.find(None).await? {
            match repository.manifest(&id).await {
                Ok(manifest) => deleted.extend(manifest.streams.into_iter().map(|it| it.name)),
                // The restore does not need this backup.
                Err(error) => self.notes.push(describe(&error)),
            }
        }
        deleted.retain(|name| !self.streams.contains_key(name));
        if !deleted.is_empty() {
            let names = Vec::from_iter(deleted).join(", ");
            self.notes.push(format!(
                "only older backups have {names}; choose such a stream by name to restore it"
            ));
        }
        Ok(())
    }
}
