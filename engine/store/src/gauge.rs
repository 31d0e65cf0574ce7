//! Counts the operations of one kind that are in flight on a shard.

use std::cell::Cell;

/// A count of operations in flight.
#[derive(Debug, Default)]
pub struct Gauge(Cell<usize>);

/// Counts one operation until it is dropped.
#[derive(Debug)]
pub struct GaugeGuard<'a>(&'a Gauge);

impl Gauge {
    pub fn get(&self) -> usize {
        self.0.get()
    }

    pub fn add(&self, count: usize) {
        self.0.set(self.0.get() + count);
    }

    #[inline]
    pub fn subtract(&self, count: usize) {
        self.0.set(self.0.get().checked_sub(count).expect("only counted operations end"));
    }

    pub(crate) fn enter(&self) -> GaugeGuard<'_> {
        self.add(1);
        GaugeGuard(self)
    }

    /// Counts one more operation, unless `limit` are in flight already.
    pub fn try_enter(&self, limit: usize) -> Option<GaugeGuard<'_>> {
        (self.get() < limit).then(|| self.enter())
    }
}

impl Drop for GaugeGuard<'_> {
    fn drop(&mut self) {
        self.0.subtract(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_over_the_limit_is_refused_until_another_ends() {
        let gauge = Gauge::default();
        let first = gauge.try_enter(1);

        assert!(first.is_some());
        assert!(gauge.try_enter(1).is_none());
        drop(first);
        assert!(gauge.try_enter(1).is_some());
        assert_eq!(gauge.get(), 0);
    }
}
