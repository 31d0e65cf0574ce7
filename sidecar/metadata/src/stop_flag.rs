//! The flag that tells tasks to stop.

use tokio::sync::watch;

/// Waits until the flag is set or its sender is dropped.
///
/// `wait_for` returns a read guard. A `select!` arm would hold that guard until it finishes, and
/// block any task that sets the flag again.
pub async fn raised(flag: &mut watch::Receiver<bool>) {
    drop(flag.wait_for(|is_up| *is_up).await);
}
