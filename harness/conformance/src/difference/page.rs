//! Writes `compat/DIFFERENCES.md` from the data file.

use std::path::Path;

use toml::Value;

const ACCEPT: &str = "TANDEM_ACCEPT_DIFFERENCES";

fn text<'a>(table: &'a Value, key: &str) -> &'a str {
    table.get(key).and_then(Value::as_str).unwrap_or("–")
}

fn list<'a>(table: &'a Value, key: &str) -> &'a [Value] {
    table.get(key).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn line(cells: &[&str]) -> String {
    format!("| {} |\n", cells.join(" | "))
}

fn table(section: &Value) -> String {
    let kept = section.get("kept");
    let head = kept
        .map_or(vec!["id", "what", "cases"], |it| vec!["id", text(it, "nacos"), text(it, "tandem"), "cases", "test"]);
    let row = |row: &Value| {
        let cases: Vec<_> = list(row, "cases").iter().filter_map(Value::as_str).collect();
        let cases = if cases.is_empty() { "–".to_owned() } else { cases.join(", ") };
        match kept {
            Some(_) => line(&[text(row, "id"), text(row, "nacos"), text(row, "tandem"), &cases, text(row, "test")]),
            None => line(&[text(row, "id"), text(row, "tandem"), &cases]),
        }
    };
    let rows: String = list(section, "row").iter().map(row).collect();
    format!("{}{}|\n{rows}", line(&head), "|---".repeat(head.len()))
}

#[test]
fn the_page_is_made_from_the_data() {
    let compat = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat");
    let file: Value = toml::from_str(&std::fs::read_to_string(compat.join(super::FILE)).unwrap()).unwrap();
    let mut blocks = vec!["# Differences from Nacos\n".to_owned(), text(&file, "intro").to_owned()];
    for section in list(&file, "section") {
        blocks.push(format!("## {}\n", text(section, "title")));
        blocks.extend(section.get("intro").and_then(Value::as_str).map(str::to_owned));
        blocks.push(table(section));
    }
    let (path, page) = (compat.join("DIFFERENCES.md"), blocks.join("\n"));
    if std::env::var_os(ACCEPT).is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    assert!(std::fs::read_to_string(&path).unwrap() == page, "DIFFERENCES.md is out of date; {ACCEPT}=1 writes it");
}
