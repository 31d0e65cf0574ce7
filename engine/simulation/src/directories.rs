//! The directories of the simulated disk: the visible entries, the durable entries, and the
//! unsynced changes between them.
//!
//! File content is kept elsewhere. A change is atomic, and it is durable once every directory that
//! it touches has been synced.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path};

use fastrand::Rng;

use crate::file_content::PowerLoss;

/// The number of a file or directory. Numbers are never reused.
pub(crate) type Inode = u64;

/// The root directory, which always exists.
const ROOT: Inode = 0;

/// The target of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) inode: Inode,
    pub(crate) is_directory: bool,
}

#[derive(Clone, Debug, Default)]
struct Directory {
    current: BTreeMap<String, Entry>,
    /// The entries on the medium, each with the number of the change that wrote it. `None` is a
    /// removed entry.
    durable: BTreeMap<String, (u64, Option<Entry>)>,
}

#[derive(Clone, Debug)]
struct EntryChange {
    directory: Inode,
    name: String,
    entry: Option<Entry>,
}

#[derive(Clone, Debug)]
struct Change {
    number: u64,
    entry_changes: Vec<EntryChange>,
    /// Directories still to be synced.
    unsynced: BTreeSet<Inode>,
    /// Whether a sync of this change failed, so that no later sync makes it durable.
    has_failed_sync: bool,
}

/// The directory tree of one disk.
#[derive(Clone, Debug)]
pub(crate) struct DirectoryTree {
    directories: BTreeMap<Inode, Directory>,
    changes: Vec<Change>,
    last_inode: Inode,
}

impl DirectoryTree {
    pub(crate) fn new() -> DirectoryTree {
        DirectoryTree {
            directories: std::iter::once((ROOT, Directory::default())).collect(),
            changes: Vec::new(),
            last_inode: ROOT,
        }
    }

    pub(crate) fn count_names(&self, inode: Inode) -> usize {
        let entries = self.directories.values().flat_map(|directory| directory.current.values());
        entries.filter(|entry| entry.inode == inode).count()
    }

    /// Resolves `path` in the visible tree.
    pub(crate) fn find(&self, path: &Path) -> io::Result<Entry> {
        let mut entry = Entry { inode: ROOT, is_directory: true };
        for component in path.components() {
            let Component::Normal(name) = component else { continue };
            let directory =
                self.directories.get(&entry.inode).ok_or(io::ErrorKind::NotADirectory)?;
            let name = name.to_str().ok_or(io::ErrorKind::InvalidFilename)?;
            entry = *directory.current.get(name).ok_or(io::ErrorKind::NotFound)?;
        }
        Ok(entry)
    }

    /// Lists a directory.
    pub(crate) fn list(&self, path: &Path) -> io::Result<Vec<(String, Entry)>> {
        let directory = self.directory(path)?;
        let current = &self.directories[&directory].current;
        Ok(current.iter().map(|(name, entry)| (name.clone(), *entry)).collect())
    }

    /// Creates the directory entry of a new file.
    pub(crate) fn create_file(&mut self, number: u64, path: &Path) -> io::Result<Inode> {
        let (directory, name) = self.split(path)?;
        if self.directories[&directory].current.contains_key(&name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        self.last_inode += 1;
        let entry = Entry { inode: self.last_inode, is_directory: false };
        self.change(number, vec![EntryChange { directory, name, entry: Some(entry) }]);
        Ok(entry.inode)
    }

    /// Creates a directory, unless it exists.
    pub(crate) fn create_directory(&mut self, number: u64, path: &Path) -> io::Result<()> {
        match self.find(path) {
            Ok(entry) if entry.is_directory => return Ok(()),
            Ok(_) => return Err(io::ErrorKind::AlreadyExists.into()),
            Err(_) => {}
        }
        let (directory, name) = self.split(path)?;
        self.last_inode += 1;
        let entry = Entry { inode: self.last_inode, is_directory: true };
        self.directories.insert(entry.inode, Directory::default());
        self.change(number, vec![EntryChange { directory, name, entry: Some(entry) }]);
        Ok(())
    }

    /// Renames a file or directory.
    pub(crate) fn rename(&mut self, number: u64, from: &Path, to: &Path) -> io::Result<()> {
        let entry = self.find(from)?;
        let (from_directory, from_name) = self.split(from)?;
        let (to_directory, to_name) = self.split(to)?;
        if let Ok(replaced) = self.find(to) {
            if replaced == entry {
                return Ok(());
            }
            self.check_replaceable(entry, replaced)?;
        }
        let entry_changes = vec![
            EntryChange { directory: from_directory, name: from_name, entry: None },
            EntryChange { directory: to_directory, name: to_name, entry: Some(entry) },
        ];
        self.change(number, entry_changes);
        Ok(())
    }

    /// Gives a file a second name.
    pub(crate) fn link(&mut self, number: u64, from: &Path, to: &Path) -> io::Result<()> {
        let entry = self.find(from)?;
        let (directory, name) = self.split(to)?;
        if self.directories[&directory].current.contains_key(&name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        if entry.is_directory {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.change(number, vec![EntryChange { directory, name, entry: Some(entry) }]);
        Ok(())
    }

    /// Unlinks a file or removes an empty directory.
    pub(crate) fn remove(
        &mut self,
        number: u64,
        path: &Path,
        is_directory: bool,
    ) -> io::Result<()> {
        let entry = self.find(path)?;
        match (entry.is_directory, is_directory) {
            (true, false) => return Err(io::ErrorKind::IsADirectory.into()),
            (false, true) => return Err(io::ErrorKind::NotADirectory.into()),
            (true, true) if !self.directories[&entry.inode].current.is_empty() => {
                return Err(io::ErrorKind::DirectoryNotEmpty.into());
            }
            _ => {}
        }
        let (directory, name) = self.split(path)?;
        self.change(number, vec![EntryChange { directory, name, entry: None }]);
        Ok(())
    }

    /// Resolves `path`, which must be a directory.
    pub(crate) fn directory(&self, path: &Path) -> io::Result<Inode> {
        let entry = self.find(path)?;
        if entry.is_directory {
            return Ok(entry.inode);
        }
        Err(io::ErrorKind::NotADirectory.into())
    }

    /// Makes the changes up to `number` in one directory durable.
    pub(crate) fn sync(&mut self, number: u64, directory: Inode) {
        for change in &mut self.changes {
            if change.number <= number && !change.has_failed_sync {
                change.unsynced.remove(&directory);
            }
        }
        let (durable, rest): (Vec<_>, Vec<_>) =
            self.changes.drain(..).partition(|change| change.unsynced.is_empty());
        self.changes = rest;
        durable.iter().for_each(|change| self.make_durable(change));
    }

    /// Makes the changes up to `number` in all directories durable.
    pub(crate) fn sync_all(&mut self, number: u64) {
        for directory in self.directories.keys().copied().collect::<Vec<_>>() {
            self.sync(number, directory);
        }
    }

    /// Applies a failed sync: some changes become durable, and no later sync makes the others
    /// durable.
    pub(crate) fn fail_sync(&mut self, number: u64, directory: Inode, random: &mut Rng) {
        for change in &mut self.changes {
            if change.number <= number && change.unsynced.contains(&directory) {
                change.has_failed_sync |= random.bool();
            }
        }
        self.sync(number, directory);
    }

    /// Applies a power cut: the tree becomes the durable entries plus the unsynced changes that
    /// survive.
    pub(crate) fn lose_power(&mut self, loss: PowerLoss, random: &mut Rng) {
        let changes = std::mem::take(&mut self.changes);
        let is_prefix = random.bool();
        let prefix = random.usize(..=changes.len());
        for (index, change) in changes.iter().enumerate() {
            let survives = match loss {
                PowerLoss::LoseUnsynced => false,
                PowerLoss::KeepUnsynced => true,
                PowerLoss::Random | PowerLoss::Mixed if is_prefix => index < prefix,
                PowerLoss::Random | PowerLoss::Mixed => random.bool(),
            };
            if survives {
                self.make_durable(change);
            }
        }
        for directory in self.directories.values_mut() {
            directory.durable.retain(|_, (_, entry)| entry.is_some());
            let names = directory.durable.iter();
            directory.current =
                names.filter_map(|(name, (_, entry))| Some((name.clone(), (*entry)?))).collect();
        }
    }

    /// Returns every inode that a durable or unsynced entry still references, and drops all other
    /// directories.
    pub(crate) fn collect(&mut self) -> BTreeSet<Inode> {
        let mut live = BTreeSet::new();
        live.insert(ROOT);
        for entry_change in self.changes.iter().flat_map(|change| &change.entry_changes) {
            live.insert(entry_change.directory);
            live.extend(entry_change.entry.map(|entry| entry.inode));
        }
        // A power cut can bring back a removed directory, together with its entries.
        let mut visit: Vec<_> = live.iter().copied().collect();
        while let Some(inode) = visit.pop() {
            let Some(directory) = self.directories.get(&inode) else { continue };
            let durable = directory.durable.values().filter_map(|(_, entry)| entry.as_ref());
            for entry in directory.current.values().chain(durable) {
                if live.insert(entry.inode) {
                    visit.push(entry.inode);
                }
            }
        }
        self.directories.retain(|inode, _| live.contains(inode));
        live
    }

    fn check_replaceable(&self, entry: Entry, replaced: Entry) -> io::Result<()> {
        match (entry.is_directory, replaced.is_directory) {
            (false, false) => Ok(()),
            (false, true) => Err(io::ErrorKind::IsADirectory.into()),
            (true, false) => Err(io::ErrorKind::NotADirectory.into()),
            (true, true) if self.directories[&replaced.inode].current.is_empty() => Ok(()),
            (true, true) => Err(io::ErrorKind::DirectoryNotEmpty.into()),
        }
    }

    fn split(&self, path: &Path) -> io::Result<(Inode, String)> {
        let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
        let name = name.to_str().ok_or(io::ErrorKind::InvalidFilename)?;
        let parent = path.parent().unwrap_or(Path::new("/"));
        Ok((self.directory(parent)?, name.to_owned()))
    }

    fn change(&mut self, number: u64, entry_changes: Vec<EntryChange>) {
        for entry_change in &entry_changes {
            let directory = self.directories.get_mut(&entry_change.directory).expect("just found");
            match entry_change.entry {
                Some(entry) => directory.current.insert(entry_change.name.clone(), entry),
                None => directory.current.remove(&entry_change.name),
            };
        }
        let unsynced = entry_changes.iter().map(|entry_change| entry_change.directory).collect();
        self.changes.push(Change { number, entry_changes, unsynced, has_failed_sync: false });
    }

    fn make_durable(&mut self, change: &Change) {
        for entry_change in &change.entry_changes {
            let Some(directory) = self.directories.get_mut(&entry_change.directory) else {
                continue;
            };
            let slot = directory.durable.entry(entry_change.name.clone()).or_insert((0, None));
            // A later change of the same name may have become durable first.
            if slot.0 <= change.number {
                *slot = (change.number, entry_change.entry);
            }
        }
    }
}
