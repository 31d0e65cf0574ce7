//! Lets a backup find the components that a program has opened on its engine. It keeps none of
//! them open, and does not know their types, which lie in the layers above.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError, Weak};

#[derive(Debug, Default)]
pub(crate) struct Registry(Mutex<Vec<Weak<dyn Any + Send + Sync>>>);

impl Registry {
    pub(crate) fn add<T: Any + Send + Sync>(&self, component: &Arc<T>) {
        let weak: Weak<T> = Arc::downgrade(component);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(weak);
    }

    /// Returns the components of one type that still exist, oldest first.
    pub(crate) fn all<T: Any + Send + Sync>(&self) -> Vec<Arc<T>> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().filter_map(|weak| weak.upgrade()?.downcast().ok()).collect()
    }
}
