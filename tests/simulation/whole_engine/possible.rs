//! The values that a part of the engine may have. A call that fails, or that a crash interrupts,
//! leaves more than one, until an answer shows which one is true.

use std::fmt::Debug;

#[derive(Clone, Debug)]
pub(super) struct Possible<T>(Vec<T>);

impl<T: PartialEq + Debug> Possible<T> {
    pub(super) fn only(value: T) -> Possible<T> {
        Possible(vec![value])
    }

    /// Adds the result of a call that is about to be made.
    pub(super) fn allow(&mut self, value: T) {
        if !self.0.contains(&value) {
            self.0.push(value);
        }
    }

    /// Checks an answer of the engine, which rules out the other values from now on.
    #[track_caller]
    pub(super) fn observe(&mut self, found: T) {
        assert!(self.0.contains(&found), "found {found:?}, expected one of {:?}", self.0);
        *self = Possible::only(found);
    }

    pub(super) fn rule_out(&mut self, value: &T) {
        self.0.retain(|it| it != value);
    }

    pub(super) fn values(&self) -> &[T] {
        &self.0
    }
}

#[test]
#[should_panic(expected = "found 1, expected one of [2]")]
fn value_that_was_ruled_out_must_not_return() {
    let mut value = Possible::only(1);
    value.allow(2);

    value.observe(2);
    value.observe(1);
}
