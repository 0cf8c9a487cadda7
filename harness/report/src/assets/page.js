// Adds the switches and filters of a report. Their state is the query of the URL, so every view has a link.

/** The levels in the order of a cell's `data-is`. */
const LEVELS = ["meaning", "text", "wire"];
/** The place of "same" among the words of likeness. Those before it are differences. */
const SAME = 4;
/** The place of "not tested". */
const UNTESTED = 5;

/** @type {NodeListOf<HTMLInputElement | HTMLSelectElement>} */
const controls = document.querySelectorAll("[data-key]");
/** The value of each filter in a URL that names none. */
const defaults = new Map(Array.from(controls, (control) => [control.dataset.key ?? "", control.value]));

/**
 * @param {string} key
 * @returns {string}
 */
function chosen(key) {
  return new URLSearchParams(location.search).get(key) ?? defaults.get(key) ?? "";
}

function showLanguage() {
  /** @type {HTMLElement[]} */
  const translations = Array.from(document.querySelectorAll(".first-page"));
  const shown = translations.find((translation) => translation.lang === chosen("lang")) ?? translations[0];
  for (const translation of translations) translation.hidden = translation !== shown;
}

function showLevel() {
  /** @type {NodeListOf<HTMLElement>} */
  const variants = document.querySelectorAll("[data-level]");
  for (const variant of variants) variant.hidden = variant.dataset.level !== LEVELS[level()];
}

/** @returns {number} */
function level() {
  return Math.max(LEVELS.indexOf(chosen("level")), 0);
}

/** @param {HTMLTableElement} table */
function filterCases(table) {
  const words = document.querySelectorAll(".likeness li");
  const targets = Array.from(table.rows[0].cells, (cell) => cell.textContent).slice(2);
  const [fails, passes, untested] = ["fails", "passes", "untested"].map((key) => targets.indexOf(chosen(key)));
  const texts = chosen("text").toLowerCase().split(/\s+/);
  const [at, feature, showsAll] = [level(), chosen("feature"), chosen("show") === "all"];
  const effect = chosen("effect");
  let count = 0;
  for (const row of table.tBodies[0].rows) {
    const cells = Array.from(row.cells).slice(2);
    const places = cells.map((cell) => Number(cell.dataset.is?.[at]));
    const text = `${row.cells[0].textContent} ${row.cells[1].textContent}`.toLowerCase();
    const isWanted = showsAll || passes >= 0 || untested >= 0 || places.some((place) => place < SAME);
    const fitsTargets = (fails < 0 || places[fails] < SAME) && (passes < 0 || places[passes] === SAME);
    const fitsSubject = (!feature || row.dataset.feature === feature) && texts.every((word) => text.includes(word));
    const fitsUntested = untested < 0 || places[untested] === UNTESTED;
    const differing = cells.filter((_, column) => places[column] < SAME && (fails < 0 || column === fails));
    const fitsEffect = !effect || differing.some((cell) => cell.dataset.effect === effect);
    row.hidden = !(isWanted && fitsTargets && fitsUntested && fitsEffect && fitsSubject);
    if (row.hidden) continue;
    count += 1;
    cells.forEach((cell, column) => {
      cell.textContent = words[places[column]].textContent;
      cell.className = words[places[column]].className;
    });
  }
  for (const output of document.querySelectorAll("output")) output.value = count === 1 ? "1 case" : `${count} cases`;
}

function show() {
  for (const control of controls) control.value = chosen(control.dataset.key ?? "");
  showLanguage();
  showLevel();
  /** @type {HTMLTableElement | null} */
  const table = document.querySelector("table.cases");
  if (table) filterCases(table);
}

/** @param {HTMLInputElement | HTMLSelectElement} control */
function choose(control) {
  const [url, key] = [new URL(location.href), control.dataset.key ?? ""];
  if (control.value === defaults.get(key)) url.searchParams.delete(key);
  else url.searchParams.set(key, control.value);
  history.replaceState(null, "", url);
  show();
}

for (const control of controls) control.addEventListener("input", () => choose(control));
// Back and Forward between the links of one page change the URL without loading the page again.
window.addEventListener("popstate", show);
for (const form of document.forms) {
  form.addEventListener("submit", (event) => event.preventDefault());
  form.hidden = false;
}
show();
