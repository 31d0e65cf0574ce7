//! Objects as files. This does not use `object_store`, so that the default build stays short.

use std::fs::{self, File};
use std::io::{self, ErrorKind, IoSlice, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::{Listed, Listing, Store};
use crate::Result;
use crate::error::Context;

#[derive(Debug)]
pub(crate) struct Directory(pub(crate) PathBuf);

impl Directory {
    fn run<T: Send + 'static>(
        &self,
        verb: &'static str,
        name: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> BoxFuture<'_, Result<T>> {
        let path = self.0.join(name);
        let work = move || {
            std::path::absolute(&path).and_then(|it| work(&it)).cannot(verb, path.display())
        };
        Box::pin(
            async move { tokio::task::spawn_blocking(work).await.cannot(verb, self.0.display())? },
        )
    }
}

impl Store for Directory {
    fn put(&self, name: String, parts: Vec<Bytes>) -> BoxFuture<'_, Result<()>> {
        self.run("write", &name, move |path| {
            create_parent(path)?;
            let temporary = path.with_added_extension(format!("{:08x}.new", fastrand::u32(..)));
            if let Err(error) = write_synced(&temporary, &parts) {
                return unless_missing(fs::remove_file(temporary)).and(Err(error));
            }
            fs::rename(temporary, path)?;
            sync_parent(path)
        })
    }

    fn get(&self, name: String) -> BoxFuture<'_, Result<Option<Bytes>>> {
        self.run("read", &name, |path| unless_missing(fs::read(path).map(Bytes::from)))
    }

    fn list(&self, folder: &'static str) -> BoxFuture<'_, Result<Listing>> {
        self.run("list", folder, move |path| {
            let mut listing = Listing::new();
            for entry in unless_missing(fs::read_dir(path))?.into_iter().flatten() {
                let entry = entry?;
                let Some(file) = unless_missing(fs::metadata(entry.path()))? else { continue };
                let listed = Listed { bytes: file.len(), modified: file.modified()? };
                listing.insert(format!("{folder}/{}", entry.file_name().display()), listed);
            }
            Ok(listing)
        })
    }

    fn delete(&self, name: String) -> BoxFuture<'_, Result<()>> {
        self.run("delete", &name, |path| {
            unless_missing(fs::remove_file(path)).and_then(|_| sync_parent(path))
        })
    }
}

fn write_synced(path: &Path, parts: &[Bytes]) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    let mut slices: Vec<_> = parts.iter().map(|part| IoSlice::new(part)).collect();
    let mut rest = &mut slices[..];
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
    fs::create_dir_all(parent)?;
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
