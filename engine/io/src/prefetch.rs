//! Loads memory into the CPU cache ahead of its use.

/// The size of a cache line.
const LINE_BYTES: usize = 64;

/// Starts loading `bytes` from the address `value`, without waiting for them. With a constant
/// size, this is one instruction per cache line.
#[inline(always)]
pub fn prefetch<T>(value: *const T, bytes: usize) {
    let start = value.cast::<i8>();
    for line in 0..bytes.div_ceil(LINE_BYTES) {
        prefetch_line(start.wrapping_add(line * LINE_BYTES));
    }
    // The value may start in the middle of a line.
    prefetch_line(start.wrapping_add(bytes.saturating_sub(1)));
}

#[cfg(target_arch = "x86_64")]
#[inline]
#[expect(unsafe_code, reason = "the prefetch instruction has no safe wrapper")]
fn prefetch_line(address: *const i8) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: every x86-64 processor has SSE. A prefetch is only a hint: it never faults, and has
    // no effect that the program can observe.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(address) }
}

/// Stable Rust has no prefetch for other processors.
#[cfg(not(target_arch = "x86_64"))]
fn prefetch_line(_: *const i8) {}
