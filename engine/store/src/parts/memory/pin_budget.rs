//! The zero-copy budget: how much of a shard's arena readers may pin, for as long as they like. No
//! I/O.

/// Extents of at least this size may use the whole budget.
const FULL_BUDGET_EXTENT_BYTES: usize = 64 << 10;

/// Returns whether a reader may pin an extent of `bytes`, when `lent_bytes` of the budget
/// `lent_bytes_max` are pinned.
///
/// Smaller extents get a proportionally smaller budget. Many small pinned extents would fragment
/// the arena, and copying a small one is cheap.
pub(crate) fn may_pin(lent_bytes: usize, lent_bytes_max: usize, bytes: usize) -> bool {
    let weight = bytes.min(FULL_BUDGET_EXTENT_BYTES);
    let share = lent_bytes_max / FULL_BUDGET_EXTENT_BYTES * weight;
    lent_bytes.saturating_add(bytes) <= share
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARE: usize = 32 << 20;

    #[test]
    fn large_extents_may_pin_the_whole_budget() {
        assert!(may_pin(SHARE - (1 << 20), SHARE, 1 << 20));
        assert!(!may_pin(SHARE - (1 << 20) + 1, SHARE, 1 << 20));
        assert!(!may_pin(0, SHARE, usize::MAX));
        assert!(!may_pin(usize::MAX, SHARE, 1));
    }

    #[test]
    fn small_extents_get_a_smaller_budget() {
        let eighth = SHARE / 8;
        assert!(may_pin(eighth - (8 << 10), SHARE, 8 << 10));
        assert!(!may_pin(eighth, SHARE, 8 << 10));
        assert!(may_pin(eighth, SHARE, 64 << 10));
    }
}
