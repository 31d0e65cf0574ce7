//! Chooses the backup from which the streams are restored. Only the streams of one backup are one
//! cut, so they come from several only if the operator asks for that.

use std::collections::{BTreeMap, BTreeSet};

use super::RestoreOptions;
use crate::BackupError::Refused;
use crate::Result;
use crate::error::describe;
use crate::manifest::{Manifest, SavedStream};
use crate::repository::Repository;
use crate::site::Existing;

/// The streams of a restore.
#[derive(Debug, Default)]
pub(super) struct Sources {
    /// The newest of the backups that are used.
    pub(super) id: String,
    /// Each stream with the id of its backup, by name.
    pub(super) streams: BTreeMap<String, (SavedStream, String)>,
    pub(super) notes: Vec<String>,
    /// The notes of the backups that are used.
    pub(super) saved_notes: Vec<String>,
}

impl Sources {
    /// Takes each stream from the newest backup that has it.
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
                sources.saved_notes.extend(notes_of(&id, &manifest.notes));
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

    /// Settles on the backups that the options allow, and that an interrupted restore has used.
    pub(super) async fn settle(
        &mut self,
        repository: &Repository,
        existing: &BTreeMap<String, Existing>,
        options: &RestoreOptions,
    ) -> Result<()> {
        if options.backup.is_some() {
            return Ok(());
        }
        if !options.mix_backups {
            return self.choose_one(repository, existing, options).await;
        }
        self.follow_marks(repository, existing, options).await?;
        if self.is_mixed() {
            self.notes.push(
                "the streams come from different backups, so consumers may skip records, and \
                 transactions may be torn"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn is_mixed(&self) -> bool {
        BTreeSet::from_iter(self.streams.values().map(|(_, id)| id)).len() > 1
    }

    /// Takes all streams from the newest backup that has them all. An interrupted restore continues
    /// from its backup, even if a newer one exists by now.
    async fn choose_one(
        &mut self,
        repository: &Repository,
        existing: &BTreeMap<String, Existing>,
        options: &RestoreOptions,
    ) -> Result<()> {
        let mark_of = |name: &str| existing.get(options.name_of(name))?.mark;
        let fits_mark = |stream: &SavedStream| {
            mark_of(&stream.name).map(|mark| mark.is_of(stream, options.name_of(&stream.name)))
        };
        if !self.is_mixed() && self.streams.values().all(|(copy, _)| fits_mark(copy) != Some(false))
        {
            return Ok(());
        }
        let is_resumed = self.streams.keys().any(|name| mark_of(name).is_some());
        let mut newest_whole = None;
        for id in repository.find(None).await? {
            let manifest = repository.manifest(&id).await?;
            let is_whole = manifest.chosen.is_empty() && manifest.is_complete();
            let copies: BTreeMap<_, _> =
                manifest.streams.iter().map(|stream| (&stream.name, stream)).collect();
            let serves = |(newest, _): &(SavedStream, String)| match copies.get(&newest.name) {
                Some(copy) => fits_mark(copy).unwrap_or(is_resumed || copy.is_same_stream(newest)),
                // The stream may be newer than the interrupted restore's backup.
                None => {
                    let is_optional = is_resumed && is_whole && options.streams.is_empty();
                    is_optional && mark_of(&newest.name).is_none()
                }
            };
            if self.streams.values().all(serves) {
                self.take_all_from(manifest, is_resumed, options);
                return Ok(());
            }
            newest_whole = newest_whole.or(is_whole.then_some(id));
        }
        if !self.is_mixed() {
            // The plan names the stream whose backup is gone.
            return Ok(());
        }
        let whole = newest_whole.map(|id| format!(" (the newest whole backup is {id})"));
        Err(Refused(format!(
            "no single backup has all of these streams; choose one with --backup{}, or take the \
             newest copy of each stream with --mix-backups, after which consumers may skip records",
            whole.unwrap_or_default()
        )))
    }

    fn take_all_from(&mut self, manifest: Manifest, is_resumed: bool, options: &RestoreOptions) {
        let Manifest { id, streams, notes, .. } = manifest;
        let newest = std::mem::take(&mut self.streams);
        let newer = newest.iter().filter(|(_, (_, source))| *source != id);
        let newer = Vec::from_iter(newer.map(|(name, _)| name.as_str())).join(", ");
        self.notes.push(if is_resumed {
            format!(
                "the restore continues from backup {id}; delete its streams to restore a newer one"
            )
        } else {
            format!(
                "backup {id} is the newest that has all streams, but later backups have newer \
                 copies of {newer}; --mix-backups takes those, after which consumers may skip \
                 records"
            )
        });
        self.saved_notes = notes_of(&id, &notes).filter(|_| options.streams.is_empty()).collect();
        let wanted = streams.into_iter().filter(|stream| newest.contains_key(&stream.name));
        self.streams = wanted.map(|stream| (stream.name.clone(), (stream, id.clone()))).collect();
        self.id = id;
    }

    /// Takes a stream whose restore was interrupted from the same backup again, even if a newer one
    /// exists by now.
    async fn follow_marks(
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
        if outdated.is_empty() {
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

fn notes_of(id: &str, notes: &[String]) -> impl Iterator<Item = String> {
    notes.iter().map(move |note| format!("in backup {id}, {note}"))
}
