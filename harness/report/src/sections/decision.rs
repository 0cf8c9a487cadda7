//! The first page, for whoever decides whether a server replaces real Nacos.

use tandem_results::{Results, Target, quoted};

use super::changes::{self, Change};
use super::language::{Language, say};
use super::{drawbacks, gaps, losses, setup};
use crate::compatibility::{self, Server};
use crate::figures::{self, Group};
use crate::page::{Block, Cell, Translation};
use crate::{conditions, headlines};

/// Two measured targets.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pair<'a> {
    pub(super) candidate: &'a Target,
    pub(super) reference: &'a Target,
}

/// Who is compared with whom.
#[derive(Debug)]
pub(super) struct Question<'a> {
    pub(super) results: &'a Results,
    /// What people call the two.
    pub(super) candidate: String,
    pub(super) reference: String,
    /// The clusters that were measured or broken.
    pub(super) pair: Option<Pair<'a>>,
    /// The server of the candidate that got the API cases.
    pub(super) server: Option<Server<'a>>,
}

impl<'a> Question<'a> {
    /// `None` for a run that compares nothing with real Nacos.
    fn of(results: &'a Results) -> Option<Self> {
        let pair = pair(results);
        let conformance = compatibility::beside_nacos(results);
        let mut servers = conformance.map(compatibility::servers).unwrap_or_default();
        if let Some(Pair { candidate, .. }) = pair {
            servers.sort_by_key(|server| candidate.nodes.iter().all(|node| node.kind != server.target));
        }
        let server = servers.into_iter().next();
        let (candidate, reference) = match pair {
            Some(pair) => (
                headlines::product_name(results, &pair.candidate.target),
                headlines::product_name(results, &pair.reference.target),
            ),
            None => {
                (headlines::product_name(results, server.as_ref()?.target), compatibility::reference_name(conformance?))
            }
        };
        (candidate != reference).then_some(Self { results, candidate, reference, pair, server })
    }
}

/// The first target that is not the run's real cluster, and that cluster.
fn pair(results: &Results) -> Option<Pair<'_>> {
    let is_measured = !results.measurements.is_empty() || !results.faults.is_empty();
    let real = results.targets.iter().find(|target| target.nacos_release().is_some()).filter(|_| is_measured)?;
    let others = || results.targets.iter().filter(|target| target.target != real.target);
    let candidate = others().find(|target| target.nacos_release().is_none()).or_else(|| others().next())?;
    let name = figures::reference_for(results, &candidate.target);
    let reference = results.targets.iter().find(|target| Some(&target.target) == name.as_ref()).unwrap_or(real);
    Some(Pair { candidate, reference })
}

/// The page in each language; nothing for a run that compares nothing with real Nacos.
pub(crate) fn translations(results: &Results, groups: &[Group]) -> Vec<Translation> {
    let Some(question) = Question::of(results) else { return Vec::new() };
    let (candidate, reference) = (&question.candidate, &question.reference);
    let translation = |language: Language| Translation {
        tag: language.pick("en", "zh"),
        name: language.pick("English", "中文"),
        title: say!(language, "Replacing {reference} with {candidate}", "用 {candidate} 替换 {reference}"),
        warning_label: language.pick("Warning.", "警告："),
        warnings: conditions::warnings(results, language),
        blocks: blocks(&question, groups, language),
    };
    [Language::English, Language::Chinese].map(translation).into()
}

fn blocks(question: &Question<'_>, groups: &[Group], language: Language) -> Vec<Block> {
    let changes = changes::of(question, groups, language);
    let listed = |kind: Change| {
        let of_kind = changes.iter().filter(|(change, _)| *change == kind);
        of_kind.map(|(_, sentence)| sentence.clone()).collect::<Vec<Cell>>()
    };
    let or_nothing = |sentences: Vec<Cell>| match (sentences.is_empty(), changes.is_empty()) {
        (false, _) => Block::List(sentences),
        (true, false) if changes.iter().any(|(change, _)| *change == Change::NotJudged) => {
            Block::text(language.pick(
                "Nothing, among the figures that this run could compare.",
                "在本次能够比较的各项中，没有此类变化。",
            ))
        }
        (true, false) => Block::text(
            language.pick("Nothing, among the figures that this run measured.", "在本次测量的各项中，没有此类变化。"),
        ),
        (true, true) => Block::text(
            language
                .pick("This run did not measure performance or inject faults.", "本次运行未测量性能，也未注入故障。"),
        ),
    };
    let mut blocks = vec![Block::heading(language.pick("What was measured", "测量对象"))];
    blocks.push(Block::List(setup::summary(question, language)));
    blocks
        .extend([Block::heading(language.pick("What gets better", "哪些会变好")), or_nothing(listed(Change::Better))]);
    blocks.extend([Block::heading(language.pick("What gets worse", "哪些会变差")), or_nothing(listed(Change::Worse))]);
    let drawbacks = drawbacks::of(question, language);
    if !drawbacks.is_empty() {
        let heading = language.pick("Known drawbacks that this run did not measure", "本次未测量的已知缺点");
        blocks.extend([Block::heading(heading), Block::List(drawbacks)]);
    }
    let unclear = listed(Change::Unclear);
    if !unclear.is_empty() {
        blocks
            .extend([Block::heading(language.pick("What stays about the same", "哪些基本不变")), Block::List(unclear)]);
    }
    let not_judged = listed(Change::NotJudged);
    if !not_judged.is_empty() {
        blocks.push(Block::heading(language.pick("What could not be compared", "哪些无法比较")));
        blocks.push(Block::List(not_judged));
    }
    blocks.push(Block::heading(language.pick("What stops working", "哪些将无法使用")));
    blocks.extend(losses::blocks(question, language));
    blocks.push(Block::heading(language.pick("What was not tested", "哪些没有测试")));
    let gaps = setup::missing_database(question, language).into_iter().chain(gaps::of(question, groups, language));
    blocks.push(Block::List(gaps.collect()));
    blocks.push(Block::heading(language.pick("Next step", "下一步")));
    blocks.extend(next_command(question, language));
    blocks
}

fn next_command(question: &Question<'_>, language: Language) -> [Block; 2] {
    let results = question.results;
    let version = results.conformance.as_ref().and_then(compatibility::version);
    let version = version.or_else(|| Some(question.pair?.reference.nodes.first()?.version.as_str()));
    let version = quoted(version.unwrap_or("VERSION"));
    let is_tandem = question.candidate.contains("Tandem");
    let (sentence, command) = match compatibility::unexplained(results).first() {
        Some(case) => (
            language.pick("Inspect the first unexplained difference:", "先查看第一个原因不明的差异："),
            format!(
                "tandem conform {} --as {version} --case {}",
                launchable(results, &case.target),
                quoted(case.case_id())
            ),
        ),
        None if is_tandem && !version.starts_with("1.") => (
            language.pick(
                "Rehearse the migration on a copy of your own settings and database. The rehearsal does not touch \
                 your cluster:",
                "用你自己的配置和数据库的副本演练迁移。演练不会影响你的集群：",
            ),
            format!("tandem rehearse --nacos {version} --conf /home/nacos/conf --dump nacos.sql"),
        ),
        None => (
            language.pick(
                "Write the requests that your own scripts send into a case file, and test them:",
                "把你自己的脚本发出的请求写成用例文件，然后测试：",
            ),
            format!(
                "tandem conform mine.toml {} --as {version}",
                question.server.as_ref().map_or("URL".to_owned(), |server| launchable(results, server.target))
            ),
        ),
    };
    [Block::text(sentence), Block::Code(command)]
}

/// A target as a word of a command line. Only the reader knows where a running server is now.
fn launchable(results: &Results, target: &str) -> String {
    let mut nodes =
        results.targets.iter().filter(|declared| declared.target == target).flat_map(|declared| &declared.nodes);
    if nodes.any(|node| node.kind == "url") { "URL".to_owned() } else { quoted(target) }
}
