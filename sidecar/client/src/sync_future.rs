//! A boxed future for calls whose public futures are `Sync`, which a `BoxFuture` is not.

use std::pin::Pin;

/// Returned from an `#[inline(never)]` function, it keeps the call's body from being compiled again
/// in each crate that awaits it.
pub(crate) type SyncFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + Sync + 'a>>;
