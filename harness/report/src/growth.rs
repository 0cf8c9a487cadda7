//! Says in words how a figure grows with a parameter.

use std::fmt;

/// Minimum number of measurements for a fit.
const POINTS_MIN: usize = 3;

/// A fit of `figure = constant × parameter ^ exponent`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Growth {
    /// The exponent that fits all measurements best.
    exponent: f64,
    /// The lowest and the highest exponent between two neighbouring measurements.
    low: f64,
    high: f64,
}

impl Growth {
    /// Fits measurements, each a parameter and a figure, in ascending order of the parameter. Returns `None` for fewer
    /// than three usable ones.
    pub(super) fn of(points: impl Iterator<Item = (f64, f64)>) -> Option<Self> {
        let is_usable = |(x, y): &(f64, f64)| *x > 0.0 && *y > 0.0 && x.is_finite() && y.is_finite();
        let mut points: Vec<(f64, f64)> = points.filter(is_usable).map(|(x, y)| (x.ln(), y.ln())).collect();
        points.dedup_by_key(|it| it.0);
        if points.len() < POINTS_MIN {
            return None;
        }
        let mean = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).sum::<f64>() / points.len() as f64;
        let (x, y) = (mean(|it| it.0), mean(|it| it.1));
        let product: f64 = points.iter().map(|it| (it.0 - x) * (it.1 - y)).sum();
        let square: f64 = points.iter().map(|it| (it.0 - x).powi(2)).sum();
        let steps = points.windows(2).filter_map(|it| match it {
            [from, to] => Some((to.1 - from.1) / (to.0 - from.0)),
            _ => None,
        });
        let (low, high) = steps.fold((f64::MAX, f64::MIN), |(low, high), it| (low.min(it), high.max(it)));
        Some(Self { exponent: product / square, low, high })
    }

    fn word(self) -> &'static str {
        match self.exponent {
            it if it < -0.2 => "falls",
            it if it.abs() < 0.05 => "constant",
            it if it < 0.2 => "nearly constant",
            it if it < 0.4 => "grows more slowly than the square root",
            it if it < 0.6 => "grows with the square root",
            it if it < 0.9 => "grows less than linearly",
            it if it < 1.1 => "linear",
            it if it < 1.8 => "grows more than linearly",
            it if it < 2.2 => "grows quadratically",
            _ => "grows more than quadratically",
        }
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Without a sign where the figure is rounded to zero.
        let rounded = |it: f64| (it * 10.0).round() / 10.0 + 0.0;
        let [exponent, low, high] = [self.exponent, self.low, self.high].map(rounded);
        write!(f, "{} (exponent {exponent:.1}; {low:.1} to {high:.1} between adjacent points)", self.word())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(figure: impl Fn(f64) -> f64) -> String {
        let points = [1.0, 10.0, 100.0, 1000.0, 10_000.0].map(|x| (x, figure(x)));
        Growth::of(points.into_iter()).unwrap().to_string()
    }

    #[test]
    fn known_laws_are_recognised() {
        for (figure, expected) in [
            (
                Box::new(|_| 7.0) as Box<dyn Fn(f64) -> f64>,
                "constant (exponent 0.0; 0.0 to 0.0 between adjacent points)",
            ),
            (
                Box::new(|x: f64| 3.0 * x.sqrt()),
                "grows with the square root (exponent 0.5; 0.5 to 0.5 between adjacent points)",
            ),
            (Box::new(|x| 0.2 * x), "linear (exponent 1.0; 1.0 to 1.0 between adjacent points)"),
            (Box::new(|x| x * x), "grows quadratically (exponent 2.0; 2.0 to 2.0 between adjacent points)"),
            (Box::new(|x| 5.0 / x), "falls (exponent -1.0; -1.0 to -1.0 between adjacent points)"),
        ] {
            assert_eq!(words(figure), expected);
        }
    }

    #[test]
    fn a_base_cost_shows_in_the_spread() {
        let text = words(|x| 100.0 + x);
        assert!(
            text.starts_with("grows with the square root") && text.ends_with("0.0 to 1.0 between adjacent points)"),
            "{text}"
        );
    }

    #[test]
    fn too_few_measurements_have_no_growth() {
        assert_eq!(Growth::of([(1.0, 1.0), (2.0, 2.0)].into_iter()), None);
        let unusable = [(0.0, 1.0), (1.0, 0.0), (2.0, f64::NAN), (3.0, 1.0), (3.0, 2.0), (4.0, 1.0)];
        assert_eq!(Growth::of(unusable.into_iter()), None);
    }
}
