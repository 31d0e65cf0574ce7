//! Keeps the text of a panic in a task, which tokio replaces by a text of its own.

use std::cell::RefCell;
use std::sync::Once;

/// Tokio panics with this after a task has panicked.
const TASK_PANICKED: &str = "a spawned task panicked";

thread_local! {
    static LAST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs `main`, and turns a panic into its text and its place.
pub(crate) fn catch<T>(main: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let text = panic.payload_as_str().unwrap_or("no message");
            if !text.contains(TASK_PANICKED) {
                let place = panic.location().map(|it| format!(" at {it}")).unwrap_or_default();
                // This fails only while the thread is ending.
                let _ = LAST.try_with(|last| last.replace(Some(format!("a panic{place}: {text}"))));
            }
            previous(panic);
        }));
    });
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(main)).map_err(|panic| {
        // The program may have replaced the hook since.
        LAST.take().unwrap_or_else(|| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            format!("a panic: {}", text.or(panic.downcast_ref().copied()).unwrap_or("no message"))
        })
    })
}
