//! Shows the progress of a run on standard error: one bar on a terminal, and otherwise a line for each step.

use std::io::IsTerminal as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use tandem_targets::{Progress, Step};
use tandem_text::visible;

/// A shorter run does not print its plan.
const LONG_RUN: Duration = Duration::from_secs(30);

/// Steps that a printed plan names.
const NAMED_MAX: usize = 12;

/// Without a terminal, a status shows that the run is alive after this much silence.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// The progress of this process.
pub fn on_stderr() -> Arc<dyn Progress> {
    let bar = std::io::stderr().is_terminal().then(|| {
        let bar = ProgressBar::new(0).with_style(style("{spinner} {wide_msg}"));
        bar.enable_steady_tick(Duration::from_millis(120));
        bar
    });
    Arc::new(Display { bar, course: Mutex::new(Course::of(Vec::new())), last_line: Mutex::new(Instant::now()) })
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_spinner())
}

struct Display {
    /// `None` without a terminal.
    bar: Option<ProgressBar>,
    course: Mutex<Course>,
    last_line: Mutex<Instant>,
}

/// The plan, and how far the run has come.
struct Course {
    steps: Vec<Step>,
    /// The number of the present step, from 1.
    number: usize,
    step_began: Instant,
}

impl Course {
    fn of(steps: Vec<Step>) -> Self {
        Self { steps, number: 0, step_began: Instant::now() }
    }

    fn length(&self) -> Duration {
        self.steps.iter().map(|step| step.expected).sum()
    }

    /// The expected time of what is over. A step that takes longer holds the bar at its end.
    fn done(&self) -> Duration {
        let Some((present, before)) = self.steps.get(..self.number).and_then(<[Step]>::split_last) else {
            return Duration::ZERO;
        };
        let before: Duration = before.iter().map(|step| step.expected).sum();
        before + self.step_began.elapsed().min(present.expected)
    }

    /// Returns false for a title that the rest of the plan does not have.
    fn advance(&mut self, title: &str) -> bool {
        let Some(skipped) = self.steps.iter().skip(self.number).position(|step| step.title == title) else {
            return false;
        };
        self.number += skipped + 1;
        self.step_began = Instant::now();
        true
    }

    fn position(&self) -> String {
        format!("step {} of {}, about {} left", self.number, self.steps.len(), in_words(self.length() - self.done()))
    }

    fn plan(&self) -> String {
        let mut lines = vec![format!("This run takes about {}:", in_words(self.length()))];
        for (number, step) in (1..).zip(self.steps.iter().take(NAMED_MAX)) {
            lines.push(format!("  {number}. {} ({})", step.title, in_words(step.expected)));
        }
        if self.steps.len() > NAMED_MAX {
            lines.push(format!("  and {} more steps", self.steps.len() - NAMED_MAX));
        }
        lines.join("\n")
    }
}

fn in_words(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..90 => format!("{} s", seconds.max(1).next_multiple_of(5)),
        seconds => format!("{} min", (seconds + 30) / 60),
    }
}

impl Progress for Display {
    fn line(&self, text: &str) {
        *self.last_line.lock() = Instant::now();
        match &self.bar {
            Some(bar) => bar.suspend(|| eprintln!("{}", visible(text))),
            None => eprintln!("{}", visible(text)),
        }
    }

    fn status(&self, text: &str) {
        let Some(bar) = &self.bar else {
            let silence = self.last_line.lock().elapsed();
            if silence >= SILENCE_MAX {
                self.line(&format!("  {text}"));
            }
            return;
        };
        let course = self.course.lock();
        bar.set_position(course.done().as_secs());
        bar.set_prefix(course.position());
        bar.set_message(visible(text));
    }

    fn plan(&self, steps: Vec<Step>) {
        let course = Course::of(steps);
        if course.length() >= LONG_RUN {
            self.line(&course.plan());
        }
        if let Some(bar) = &self.bar {
            bar.set_length(course.length().as_secs().max(1));
            bar.set_style(style("{spinner} {bar:16} {prefix}: {wide_msg}"));
        }
        *self.course.lock() = course;
    }

    fn step(&self, title: &str) {
        let is_planned = self.course.lock().advance(title);
        if is_planned && self.bar.is_none() {
            let position = self.course.lock().position();
            self.line(&format!("{position}: {title}"));
        }
        self.status(title);
    }

    fn clear(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_step_counts_as_over() {
        let step = |title: &str, seconds| Step { title: title.to_owned(), expected: Duration::from_secs(seconds) };
        let mut course = Course::of(vec![step("a", 20), step("b", 600), step("a", 300)]);
        assert_eq!(course.plan(), "This run takes about 15 min:\n  1. a (20 s)\n  2. b (10 min)\n  3. a (5 min)");
        assert!(course.advance("a") && course.advance("a"));
        assert_eq!(course.position(), "step 3 of 3, about 5 min left");
        assert!(!course.advance("b"));
    }
}
