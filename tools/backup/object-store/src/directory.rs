//! Objects as files. This does not use `object_store`, so that the default build stays short.

use std::fmt;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::{Listed, Listing, ObjectStore, Request, StoreError};

/// Objects in a directory, which the first write creates. Only their owner can read them.
///
/// An interrupted write leaves a file whose name is the object's, a dot, and `*.new`.
#[derive(Debug)]
pub struct Directory(PathBuf);

impl Directory {
    /// Returns the store at this path, without any I/O.
    pub fn new(path: impl Into<PathBuf>) -> Directory {
        Directory(path.into())
    }

    fn run<T: Send + 'static>(
        &self,
        verb: &'static str,
        name: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Request<'_, T> {
        let path = self.0.join(name);
        let work = move || {
            let done = std::path::absolute(&path).and_then(|it| work(&it));
            done.map_err(|error| StoreError::new(verb, path.display(), error))
        };
        Box::pin(async move {
            let ended = tokio::task::spawn_blocking(work).await;
            ended.map_err(|error| StoreError::new(verb, self, error))?
        })
    }
}

impl fmt::Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        std::path::absolute(&self.0).as_ref().unwrap_or(&self.0).display().fmt(f)
    }
}

impl ObjectStore for Directory {
    fn put<'a>(&'a self, name: &'a str, parts: Vec<Bytes>) -> Request<'a, ()> {
        self.run("write", name, move |path| {
            create_parent(path)?;
            let temporary = path.with_added_extension(format!("{:08x}.new", fastrand::u32(..)));
            if let Err(error) = write_synced(&temporary, &parts) {
                return unless_missing(fs::remove_file(temporary)).and(Err(error));
            }
            fs::rename(temporary, path)?;
            sync_parent(path)
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Request<'a, Option<Bytes>> {
        self.run("read", name, |path| unless_missing(fs::read(path).map(Bytes::from)))
    }

    fn get_prefix<'a>(&'a self, name: &'a str, bytes_max: usize) -> Request<'a, Option<Bytes>> {
        self.run("read", name, move |path| unless_missing(read_prefix(path, bytes_max)))
    }

    fn list<'a>(&'a self, folder: &'a str) -> Request<'a, Listing> {
        let prefix = folder.to_owned();
        self.run("list", folder, move |path| {
            let mut listing = Listing::new();
            for entry in unless_missing(fs::read_dir(path))?.into_iter().flatten() {
                let entry = entry?;
                let Some(file) = unless_missing(fs::metadata(entry.path()))? else { continue };
                let listed = Listed { bytes: file.len(), modified: file.modified()? };
                listing.insert(format!("{prefix}/{}", entry.file_name().display()), listed);
            }
            Ok(listing)
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Request<'a, ()> {
        self.run("delete", name, |path| {
            unless_missing(fs::remove_file(path)).and_then(|_| sync_parent(path))
        })
    }

    fn exists(&self) -> Request<'_, bool> {
        self.run("list", "", Path::try_exists)
    }
}

fn read_prefix(path: &Path, bytes_max: usize) -> io::Result<Bytes> {
    let file = File::open(path)?;
    let file_bytes = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    let mut content = Vec::new();
    content.try_reserve_exact(file_bytes.min(bytes_max))?;
    file.take(bytes_max as u64).read_to_end(&mut content)?;
    Ok(content.into())
}

fn write_synced(path: &Path, parts: &[Bytes]) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let mut slices: Vec<_> = parts.iter().map(|part| IoSlice::new(part)).collect();
    let mut rest = &mut slices[..];
    // This skips empty parts, for which a write would return 0.
    IoSlice::advance_slices(&mut rest, 0);
    while !rest.is_empty() {
        match file.write_vectored(rest)? {
            0 => return Err(ErrorKind::WriteZero.into()),
            written => IoSlice::advance_slices(&mut rest, written),
        }
    }
    file.sync_data()
}

fn create_parent(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|it| !it.is_dir()) else { return Ok(()) };
    create_parent(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
    sync_parent(parent)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[tokio::test]
    async fn only_the_owner_can_read_objects() {
        let scratch = tempfile::tempdir().unwrap();
        let store = Directory::new(scratch.path().join("store"));
        assert!(!store.exists().await.unwrap());

        store.put("folder/object", vec!["secret".into()]).await.unwrap();

        let mode = |path| fs::metadata(scratch.path().join(path)).unwrap().permissions().mode();
        let modes = ["store", "store/folder", "store/folder/object"].map(|it| mode(it) & 0o777);
        assert_eq!(modes, [0o700, 0o700, 0o600]);
        assert!(store.exists().await.unwrap());
    }
}
