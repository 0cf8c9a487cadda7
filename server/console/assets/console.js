// What the pages gain from a script: live regions, local times, input that outlasts Back, and help in forms. Every action works without it.

/** Time between two updates of a live region, and the longest wait for one, ms. */
const PERIOD = 2000;
const TIMEOUT = 10000;
/** Time from the last key until the input is kept, ms. */
const TYPING = 300;

/** Shows times in the zone of the browser. @param {ParentNode} root */
function localize(root) {
  for (const time of root.querySelectorAll("time")) {
    time.title = time.dateTime;
    // Swedish writes times as ISO 8601 does.
    time.textContent = new Date(time.dateTime.replace(" ", "T")).toLocaleString("sv-SE");
  }
}

/** @param {string} id @param {boolean} isShown */
function show(id, isShown) {
  document.getElementById(id)?.toggleAttribute("hidden", !isShown);
}

/** Whether replacing a region would take a selection from the user. @param {Element} region */
function hasSelection(region) {
  const selection = getSelection();
  return selection !== null && !selection.isCollapsed && region.contains(selection.anchorNode) && !region.querySelector("input:focus");
}

/** Replaces the content of a region. A form with input stays as it is, and so does the focus. @param {Element} region @param {Element} next */
function replace(region, next) {
  const controls = () => [...region.querySelectorAll("a, button, input")];
  /** @param {Element} control */
  const place = (control) => `${control.closest("tr")?.querySelector("th a")?.textContent} ${control.getAttribute("href") ?? control.getAttribute("name")} ${control.textContent}`;
  const focused = controls().find((control) => control === document.activeElement);
  const before = focused && place(focused);
  for (const input of region.querySelectorAll("input")) {
    const isEdited = input.dataset.stored !== undefined && input.value !== input.dataset.stored;
    if (isEdited && input.form) next.querySelector(`#${CSS.escape(input.form.id)}`)?.replaceWith(input.form);
  }
  region.replaceChildren(...next.childNodes);
  localize(region);
  const again = controls().find((control) => place(control) === before);
  if (again instanceof HTMLElement) again.focus({ preventScroll: true });
}

/** The page at a URL as the node renders it now; `null` if it does not. @param {string} url */
async function load(url) {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT) });
    // The page of a thing that is gone or forbidden says so itself.
    if (!response.ok && ![403, 404].includes(response.status)) return null;
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    return page.getElementById("login") ? null : page;
  } catch {
    return null;
  }
}

/** Keeps the alarms and the live part of a page as the node renders them, and says so when it cannot. @param {Element[]} regions */
async function keepLive(regions) {
  const last = regions[regions.length - 1];
  const shown = regions.map((region) => region.innerHTML);
  for (let pause = last.hasAttribute("data-partial") ? 0 : PERIOD; ; pause = PERIOD) {
    await new Promise((resolve) => setTimeout(resolve, pause));
    if (document.hidden) continue;
    const page = await load(last.getAttribute("data-live") ?? "");
    show("stale", page === null);
    show("paused", regions.some(hasSelection));
    for (const [index, region] of regions.entries()) {
      // A thing that is gone or forbidden has a page with the error alone.
      const next = region.id === "alarms" ? page?.getElementById("alarms") : page?.querySelector("main [data-live], main > #error");
      const content = next?.id === "error" ? next.parentElement : next;
      if (!content || content.innerHTML === shown[index] || hasSelection(region) || region.querySelector(":active")) continue;
      shown[index] = content.innerHTML;
      replace(region, content);
    }
  }
}

/** The fields of a form that the history keeps: all that the user fills in but secrets, and its basis. @param {HTMLFormElement} form */
function keptFields(form) {
  const all = form.querySelectorAll(":is(input, select, textarea)[name]:not([type=password], [type=file], [data-of-page])");
  return /** @type {HTMLInputElement[]} */ ([...all]);
}

/** @param {HTMLInputElement} field */
function inputOf(field) {
  return field.type === "checkbox" ? field.checked : field.value;
}

/** The ids of the forms whose input differs from what the page was rendered with. @type {Set<string>} */
const editedForms = new Set();
/** The key under which the input of the other forms of a page waits while one form is sent. */
const UNSENT = "unsent";

/** Keeps the input of the other forms for the page that answers this one. @param {HTMLFormElement} sent */
function keepUnsentForms(sent) {
  const others = [...editedForms].filter((id) => id !== sent.getAttribute("id"));
  if (others.length === 0) return;
  const inputs = Object.fromEntries(others.map((id) => [id, history.state?.[id]]));
  sessionStorage.setItem(UNSENT, JSON.stringify({ page: document.body.dataset.here, inputs }));
}

/** Takes over that input, if this is the same page. */
function takeUnsentForms() {
  const unsent = JSON.parse(sessionStorage.getItem(UNSENT) ?? "null");
  sessionStorage.removeItem(UNSENT);
  if (unsent && unsent.page === document.body.dataset.here) history.replaceState({ ...history.state, ...unsent.inputs }, "");
}

/** Keeps the input of a form with this entry of the history, and brings it back after Back and reload. @param {HTMLFormElement} form */
function keepInput(form) {
  const id = form.getAttribute("id") ?? "";
  let timer = 0;
  const keep = () => {
    clearTimeout(timer);
    const values = Object.fromEntries(keptFields(form).map((field) => [field.name, inputOf(field)]));
    history.replaceState({ ...history.state, [id]: values }, "");
  };
  const kept = history.state?.[id] ?? {};
  const differing = keptFields(form).filter((field) => field.name in kept && kept[field.name] !== inputOf(field));
  // A basis counts only with the input that was made on it.
  if (differing.some((field) => field.type !== "hidden")) {
    for (const field of differing) Object.assign(field, { [field.type === "checkbox" ? "checked" : "value"]: kept[field.name] });
    if ("base" in kept) show("restored", true);
    editedForms.add(id);
  }
  if (document.querySelector("#error, form[data-unsaved]")) keep();
  form.addEventListener("input", () => {
    editedForms.add(id);
    clearTimeout(timer);
    timer = setTimeout(keep, TYPING);
  });
  form.addEventListener("change", keep);
  form.addEventListener("submit", () => {
    keep();
    keepUnsentForms(form);
  });
}

/** Counts the ticked rows of all pages, and writes them into the URL and into the links to other pages. @param {HTMLFormElement} form */
function keepPicks(form) {
  const picks = [...new FormData(form).keys()];
  /** @param {string} href */
  const withPicks = (href) => {
    const url = new URL(href);
    for (const name of [...url.searchParams.keys()]) if (name.startsWith("pick.")) url.searchParams.delete(name);
    for (const pick of picks) url.searchParams.append(pick, "on");
    return url.href;
  };
  history.replaceState(history.state, "", withPicks(location.href));
  for (const link of document.querySelectorAll("#lang, #theme, .pager a")) if (link instanceof HTMLAnchorElement) link.href = withPicks(link.href);
  document.getElementById("selected")?.replaceChildren(String(picks.length));
}

// The selection outlasts a new search. The page of another namespace ignores it.
document.querySelector("form[role=search]")?.addEventListener("formdata", (event) => {
  const selection = document.getElementById("selection");
  if (!(event instanceof FormDataEvent && selection instanceof HTMLFormElement)) return;
  for (const pick of new FormData(selection).keys()) event.formData.append(pick, "on");
});

// Following these links would begin a new entry of the history, without the input of the forms.
for (const link of document.querySelectorAll("#lang, #theme")) {
  link.addEventListener("click", (event) => {
    if (!(link instanceof HTMLAnchorElement) || !history.state) return;
    event.preventDefault();
    history.replaceState(history.state, "", link.href);
    location.reload();
  });
}

/** Shows the fields that the chosen kind of check, permission or server has. @param {HTMLSelectElement} kind */
function showFieldsOf(kind) {
  for (const part of kind.form?.querySelectorAll("[data-for], [data-except]") ?? []) {
    const isMeant = part.getAttribute("data-for")?.split(" ").includes(kind.value) ?? part.getAttribute("data-except") !== kind.value;
    part.toggleAttribute("hidden", !isMeant);
  }
}

const KIND = "select[name=kind], select[name=protocol]";

document.addEventListener("change", ({ target }) => {
  if (!(target instanceof HTMLInputElement || target instanceof HTMLSelectElement) || !target.form) return;
  if (target instanceof HTMLSelectElement && target.matches(KIND)) showFieldsOf(target);
  if ("submits" in target.dataset) target.form.requestSubmit();
  if ("all" in target.dataset && target instanceof HTMLInputElement) {
    for (const box of target.form.querySelectorAll("input")) box.checked = target.checked;
  }
  if (target.matches("[data-all], [name^='pick.']")) keepPicks(target.form);
});

document.addEventListener("click", (event) => {
  if (!(event.target instanceof HTMLButtonElement)) return;
  // The second click could hit a button of the next page, or replace a response that brings a new login.
  if (event.detail > 1) event.preventDefault();
  if (event.target.id !== "discard") return;
  history.replaceState(null, "");
  location.reload();
});

// A page from the browser's memory may show a namespace, data or a login that are not the present ones.
addEventListener("pageshow", (event) => event.persisted && location.reload());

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

/** Gives the response to a form the URL of its view, so that Back and reload send nothing again. */
function takeUrlOfView() {
  const { view } = document.body.dataset;
  if (view) history.replaceState(history.state, "", view.replace(/[?&]$/, ""));
}

// The login form holds input that only a reload can send again.
const login = document.getElementById("login");
if (login) login.addEventListener("submit", takeUrlOfView);
else takeUrlOfView();
takeUnsentForms();
for (const form of document.querySelectorAll("main form[id][autocomplete=off]:not([data-of-page], [data-live] *)")) if (form instanceof HTMLFormElement) keepInput(form);
const regions = [...document.querySelectorAll("[data-live]")];
if (regions.length > 0) void keepLive(regions);
for (const select of document.querySelectorAll("select")) if (select.matches(KIND)) showFieldsOf(select);
localize(document);
