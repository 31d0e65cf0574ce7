//! Keeps the components that an engine owns, such as the coordinator of its transactions, until the
//! engine closes. It does not know their types, which lie in the layers above.

use std::any::Any;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

type Components = Vec<Arc<dyn Any + Send + Sync>>;

/// One component of each type. `None` once the engine has closed.
#[derive(Debug)]
pub(super) struct Registry(Mutex<Option<Components>>);

impl Registry {
    pub(super) fn new() -> Registry {
        Registry(Mutex::new(Some(Vec::new())))
    }

    /// Returns the component of a type, which the first call creates.
    pub(super) fn get<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut components = self.lock();
        let Some(all) = &mut *components else { return Arc::default() };
        all.iter().find_map(|component| component.clone().downcast().ok()).unwrap_or_else(|| {
            let new = Arc::<T>::default();
            all.push(new.clone());
            new
        })
    }

    /// Drops the components. They refer to the engine, which would otherwise never be freed.
    pub(super) fn close(&self) {
        let components = self.lock().take();
        drop(components);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Components>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
