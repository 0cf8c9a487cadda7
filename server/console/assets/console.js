// What the pages gain from a script: live regions, local times, and help in forms. Every action works without it.

/** Time between two updates of a live region, and the longest wait for one, ms. */
const PERIOD = 2000;
const TIMEOUT = 10000;

/** Shows times in the zone of the browser. @param {ParentNode} root */
function localize(root) {
  for (const time of root.querySelectorAll("time")) {
    time.title = time.dateTime;
    // Swedish writes times as ISO 8601 does.
    time.textContent = new Date(time.dateTime.replace(" ", "T")).toLocaleString("sv-SE");
  }
}

/** Whether replacing a region would take input or a selection from the user. @param {HTMLElement} region */
function isInUse(region) {
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && region.contains(selection.anchorNode);
  const hasInput = [...region.querySelectorAll("input")].some((input) => input.value !== input.defaultValue);
  return isSelected || hasInput || region.querySelector("[data-unsaved], :active") !== null;
}

/** Replaces the content of a region, and keeps the focus at its place. @param {HTMLElement} region @param {Element} next */
function replace(region, next) {
  const controls = () => [...region.querySelectorAll("a, button, input")];
  /** @param {Element} control */
  const place = (control) => `${control.closest("tr")?.querySelector("th")?.textContent} ${control.getAttribute("href") ?? control.getAttribute("value")}`;
  const focused = controls().find((control) => control === document.activeElement);
  const before = focused && place(focused);
  region.replaceChildren(...next.childNodes);
  localize(region);
  const again = controls().find((control) => place(control) === before);
  if (again instanceof HTMLElement) again.focus({ preventScroll: true });
}

/** Keeps a region as the node renders it now, and says so when that fails. @param {HTMLElement} region */
async function keepLive(region) {
  let shown = region.innerHTML;
  for (let pause = region.hasAttribute("data-partial") ? 0 : PERIOD; ; pause = PERIOD) {
    await new Promise((resolve) => setTimeout(resolve, pause));
    if (document.hidden) continue;
    let next = null;
    try {
      const response = await fetch(region.dataset.live ?? "", { signal: AbortSignal.timeout(TIMEOUT) });
      const page = new DOMParser().parseFromString(await response.text(), "text/html");
      next = page.querySelector("[data-live]") ?? (response.status === 404 ? page.querySelector("main") : null);
    } catch {
      // The banner below tells the user.
    }
    document.getElementById("stale")?.toggleAttribute("hidden", next !== null);
    if (next && next.innerHTML !== shown && !isInUse(region)) {
      shown = next.innerHTML;
      replace(region, next);
    }
  }
}

/** Shows the fields of a health check that its kind has. @param {HTMLSelectElement} kind */
function showFieldsOf(kind) {
  for (const label of kind.form?.querySelectorAll("label") ?? []) label.hidden = label.dataset.for?.includes(kind.value) === false;
}

document.addEventListener("change", ({ target }) => {
  if (!(target instanceof HTMLInputElement || target instanceof HTMLSelectElement)) return;
  if (target instanceof HTMLSelectElement && target.name === "kind") showFieldsOf(target);
  if ("submits" in target.dataset) target.form?.requestSubmit();
  if ("all" in target.dataset && target instanceof HTMLInputElement) {
    for (const box of target.form?.querySelectorAll("input") ?? []) box.checked = target.checked;
  }
});

// A file cannot pass the page that asks before other destructive actions.
document.addEventListener("submit", (event) => {
  const form = event.target;
  if (!(form instanceof HTMLFormElement) || !form.dataset.overwrites) return;
  if (new FormData(form).get("policy") === "OVERWRITE" && !confirm(form.dataset.overwrites)) event.preventDefault();
});

document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || (event.target instanceof Element && event.target.matches("input, textarea, select"))) return;
  const search = document.querySelector("input[type=search]");
  if (search instanceof HTMLElement) {
    event.preventDefault();
    search.focus();
  }
});

const live = document.querySelector("[data-live]");
if (live instanceof HTMLElement) void keepLive(live);
for (const select of document.querySelectorAll("select")) if (select.name === "kind") showFieldsOf(select);
localize(document);
