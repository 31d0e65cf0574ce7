//! Decides whether two builds differ in speed, or only seem to because the machine is noisy.

use std::fmt;

use crate::figure::Spread;

/// The highest accepted probability that noise alone gives a loss in one figure.
const CHANCE_MAX: f64 = 0.001;

/// A smaller difference is not marked, because a different layout of the same code can cause it.
const DIFFERENCE_MIN: f64 = 1.05;

/// How a build compares with its baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The build is slower.
    Loss,
    /// The rounds show no difference.
    Level,
    /// The build is faster.
    Gain,
    /// Even a difference in every round could be chance.
    TooFewRounds,
}

impl Verdict {
    /// Judges the build's speed relative to the baseline's in each round.
    #[must_use]
    pub fn of(speeds: &[f64]) -> Verdict {
        let Some(Spread { median, .. }) = Spread::of(speeds) else { return Verdict::TooFewRounds };
        let gains: Vec<f64> = speeds.iter().map(|speed| speed.ln()).collect();
        let losses: Vec<f64> = gains.iter().map(|gain| -gain).collect();
        if chance_of(&vec![1.0; speeds.len()]) > CHANCE_MAX {
            Verdict::TooFewRounds
        } else if median <= 1.0 / DIFFERENCE_MIN && chance_of(&losses) <= CHANCE_MAX {
            Verdict::Loss
        } else if median >= DIFFERENCE_MIN && chance_of(&gains) <= CHANCE_MAX {
            Verdict::Gain
        } else {
            Verdict::Level
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::Loss => "**loss**",
            Verdict::Level => "level",
            Verdict::Gain => "gain",
            Verdict::TooFewRounds => "too few rounds",
        })
    }
}

/// Returns the probability that differences with random signs are at least as positive as these.
///
/// Source: the one-sided Wilcoxon signed-rank test. It uses ranks, so one wild round counts little.
fn chance_of(differences: &[f64]) -> f64 {
    let mut by_size = differences.to_vec();
    by_size.sort_by(|one, other| one.abs().total_cmp(&other.abs()));
    let ranked = (1..).zip(&by_size);
    let against: usize = ranked.filter(|(_, it)| **it <= 0.0).map(|(rank, _)| rank).sum();

    // `chances[sum]` is the probability that the negative ones of the ranks so far add up to `sum`.
    let mut chances = vec![0.0; against + 1];
    chances[0] = 1.0;
    for rank in 1..=by_size.len() {
        for sum in (0..=against).rev() {
            let with_rank = sum.checked_sub(rank).map_or(0.0, |rest| chances[rest]);
            chances[sum] = f64::midpoint(chances[sum], with_rank);
        }
    }
    chances.iter().sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Eighteen rounds that scatter evenly by up to a fifth around `speed`.
    fn noisy(speed: f64) -> Vec<f64> {
        (0..18).map(|round| speed * (0.8 + 0.4 * f64::from(round) / 17.0)).collect()
    }

    #[test]
    fn chance_counts_the_signs_that_are_at_least_as_positive() {
        assert_eq!(chance_of(&[1.0, 2.0, 3.0, 4.0]), 1.0 / 16.0);
        // The negative ranks may be none, 1, 2, 3, or 1 and 2.
        assert_eq!(chance_of(&[1.0, 2.0, -3.0, 4.0]), 5.0 / 16.0);
        assert_eq!(chance_of(&[-1.0, -2.0]), 1.0);
    }

    #[test]
    fn a_fifth_is_found_in_noise_and_the_noise_itself_is_not() {
        assert_eq!(Verdict::of(&noisy(0.8)), Verdict::Loss);
        assert_eq!(Verdict::of(&noisy(1.25)), Verdict::Gain);
        assert_eq!(Verdict::of(&noisy(1.0)), Verdict::Level);
        assert_eq!(Verdict::of(&noisy(0.94)), Verdict::Level);
    }

    #[test]
    fn one_wild_round_does_not_hide_a_loss() {
        let mut speeds = vec![0.8; 17];
        speeds.push(10.0);

        assert_eq!(Verdict::of(&speeds), Verdict::Loss);
    }

    #[test]
    fn steady_but_tiny_difference_is_not_marked() {
        assert_eq!(Verdict::of(&[0.98; 18]), Verdict::Level);
    }

    #[test]
    fn five_rounds_decide_nothing() {
        assert_eq!(Verdict::of(&[0.5; 5]), Verdict::TooFewRounds);
    }
}
