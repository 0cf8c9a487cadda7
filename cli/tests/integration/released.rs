//! Scripts that were written against a release keep working.

use crate::{enter_workspace, rejection};

#[test]
fn every_released_command_line_is_accepted() {
    enter_workspace();
    let text = std::fs::read_to_string("compat/released/commands.txt").unwrap();
    let lines: Vec<&str> = text.lines().filter(|it| it.starts_with("tandem")).collect();
    assert!(lines.len() > 150, "{} lines", lines.len());
    let rejected: Vec<String> = lines.iter().filter_map(|it| Some(format!("{it}: {}", rejection(it)?))).collect();
    assert!(rejected.is_empty(), "{rejected:#?}");
}
