//! The state of a pass that decodes batches. The decoding runs on a helper thread, because one
//! compressed batch can take a second.

use palisade_engine_io::runtime::Runtime;
use tokio::sync::oneshot;

/// A value that moves to a helper thread for each call of [`run`](Self::run).
pub(super) struct Offloaded<T>(Option<Box<T>>);

const IS_BACK: &str = "a pass awaits each call to its end";

impl<T: Send + 'static> Offloaded<T> {
    pub(super) fn new(value: T) -> Offloaded<T> {
        Offloaded(Some(Box::new(value)))
    }

    pub(super) async fn run<R: Send + 'static>(
        &mut self,
        runtime: &dyn Runtime,
        work: impl FnOnce(&mut T) -> R + Send + 'static,
    ) -> R {
        let mut value = self.0.take().expect(IS_BACK);
        let (sender, mut receiver) = oneshot::channel();
        let work = move || {
            let result = work(&mut value);
            // The shard may have ended.
            drop(sender.send((value, result)));
        };
        runtime.offload(Box::new(work)).await;
        let (value, result) = receiver.try_recv().expect("the work has ended");
        self.0 = Some(value);
        result
    }

    pub(super) fn get(&mut self) -> &mut T {
        self.0.as_mut().expect(IS_BACK)
    }

    pub(super) fn into_inner(self) -> T {
        *self.0.expect(IS_BACK)
    }
}
