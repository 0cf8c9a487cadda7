//! The commands and links of every Markdown page are valid.

use std::path::{Path, PathBuf};

use crate::{enter_workspace, rejection};

/// Every Markdown page with its text.
fn pages() -> Vec<(PathBuf, String)> {
    fn below(folder: &Path) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
        entries.flat_map(|it| if it.is_dir() { below(&it) } else { vec![it] }).collect()
    }
    enter_workspace();
    let top = std::fs::read_dir(".").unwrap().map(|it| it.unwrap().path());
    let files = top.chain(["docs", "compat"].map(Path::new).into_iter().flat_map(below));
    let pages = files.filter(|it| it.extension().is_some_and(|it| it == "md"));
    pages.map(|it| (it.clone(), std::fs::read_to_string(it).unwrap())).collect()
}

/// The command lines of both programs in code blocks and in inline code.
fn commands(page: &str) -> Vec<String> {
    let mut code = Vec::new();
    for (position, part) in page.split("```").enumerate() {
        if position % 2 == 0 {
            code.extend(part.split('`').skip(1).step_by(2).map(|it| it.replace('\n', " ")));
        } else if !part.starts_with("text") {
            code.extend(part.replace("\\\n", " ").lines().map(str::to_owned));
        }
    }
    let command = |code: &String| {
        let code = code.replace("cargo run --release -p tandem-server --", "tandem-server");
        let is_prefix = |word: &&str| ["cargo", "sudo"].contains(word) || word.contains('=');
        let mut words: Vec<&str> = code.split_whitespace().skip_while(is_prefix).collect();
        let program = words.first_mut()?;
        *program = program.rsplit('/').next()?;
        (words.len() > 1 && ["tandem", "tandem-server"].contains(&words[0])).then(|| words.join(" "))
    };
    code.iter().filter_map(command).collect()
}

/// Whether the text only names a command, such as `tandem bench`, which takes more words.
fn is_name(line: &str) -> bool {
    line.split(' ').count() == 2 && rejection(&format!("{line} --help")).is_none()
}

#[test]
fn commands_are_found_in_blocks_and_in_sentences() {
    let page = "Run `tandem up\n3xtandem`, not `tandem`.\n```sh\nA=b cargo tandem compare \\\n -v # all\nls\n```\n\
                ```text\ntandem says\n```\n`./tandem-server --health`";
    assert_eq!(commands(page), ["tandem up 3xtandem", "tandem compare -v # all", "tandem-server --health"]);
}

#[test]
fn every_documented_command_is_accepted() {
    let (mut count, mut wrong) = (0, Vec::new());
    for (path, text) in pages() {
        // A published run has the command line of its own commit.
        let text: String = text.split_inclusive('\n').filter(|it| !it.contains("](../compat/reports/runs/")).collect();
        for line in commands(&text).into_iter().filter(|it| !is_name(it)) {
            count += 1;
            wrong.extend(rejection(&line).map(|why| format!("{}: {line}: {why}", path.display())));
        }
    }
    assert!(count > 50, "only {count} commands were found");
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_relative_link_leads_to_a_file() {
    let (mut count, mut broken) = (0, Vec::new());
    for (path, text) in pages() {
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        for target in targets.filter(|it| !it.is_empty() && !it.contains([':', ' '])) {
            count += 1;
            if !path.parent().unwrap().join(target).exists() {
                broken.push(format!("{}: {target}", path.display()));
            }
        }
    }
    assert!(count > 50, "only {count} links were found");
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The anchors that GitHub gives the headings of a page, and those that the page sets in HTML.
fn anchors(page: &str) -> Vec<String> {
    let outside_code = page.split("```").step_by(2).flat_map(str::lines);
    let headings = outside_code.filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());
    let anchor = |heading: &str| {
        let kept = heading.chars().filter(|it| it.is_alphanumeric() || [' ', '-', '_'].contains(it));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    let in_html = page.split("<a id=\"").skip(1).filter_map(|rest| rest.split('"').next());
    headings.map(anchor).chain(in_html.map(str::to_owned)).collect()
}

#[test]
fn every_link_to_a_heading_finds_it() {
    let mut count = 0;
    let mut broken = Vec::new();
    for (path, text) in pages() {
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next()?.split_once('#'));
        for (file, anchor) in targets.filter(|(file, _)| !file.contains([':', ' '])) {
            let page = if file.is_empty() { path.clone() } else { path.parent().unwrap().join(file) };
            count += 1;
            if !anchors(&std::fs::read_to_string(page).unwrap_or_default()).iter().any(|known| known == anchor) {
                broken.push(format!("{}: {file}#{anchor}", path.display()));
            }
        }
    }
    assert!(count > 50, "only {count} links were found");
    assert!(broken.is_empty(), "{broken:#?}");
}
