// The editor of configurations. The text area keeps the text, the selection and the history of changes. A layer behind it shows
// the visible lines with numbers and colours, so the size of a content costs little.

/** Longer lines get no colours. */
const COLOURED_MAX = 2000;

const STRING = String.raw`"(?:[^"\\]|\\.)*"`;
const LITERAL = String.raw`(?<literal>(?<![^\s:=,[])(?:-?\d+(?:\.\d+)?|true|false|null)(?![^\s,\]}]))`;
const MARKUP = `(?<comment><!--.*?(?:-->|$))|(?<key><[/?]?[\\w:.-]+|[/?]?>)|(?<string>(?<==)(?:"[^"]*"|'[^']*'))`;
/** The tokens of a line, by the type of the content. The name of a group is a class of the style sheet. @type {Record<string, string>} */
const TOKENS = {
  yaml: String.raw`(?<comment>(?<!\S)#.*)|(?<key>(?<=^[\s-]*)[^\s#"'-][^#:]*(?=:(?:\s|$)))|(?<string>(?<!\w)(?:${STRING}|'[^']*'))|${LITERAL}`,
  properties: String.raw`(?<comment>^\s*[#!].*)|(?<key>^\s*(?:[^\s=:\\]|\\.)+)|${LITERAL}`,
  json: String.raw`(?<key>${STRING}(?=\s*:))|(?<string>${STRING})|${LITERAL}`,
  toml: String.raw`(?<comment>#.*)|(?<key>^\s*(?:\[.*\]\s*$|[\w.-]+(?=\s*=)))|(?<string>${STRING}|'[^']*')|${LITERAL}`,
  xml: MARKUP,
  html: MARKUP,
};

/** @param {string} name @param {string} text */
function span(name, text) {
  return Object.assign(document.createElement("span"), { className: name, textContent: text });
}

/** A line as texts and coloured spans. @param {string} line @param {RegExp | null} tokens */
function coloured(line, tokens) {
  const parts = [];
  let end = 0;
  for (const match of tokens && line.length <= COLOURED_MAX ? line.matchAll(tokens) : []) {
    const [name] = Object.entries(match.groups ?? {}).find(([, text]) => text !== undefined) ?? [""];
    parts.push(line.slice(end, match.index), span(name, match[0]));
    end = match.index + match[0].length;
  }
  return [...parts, line.slice(end)];
}

/** The chosen type, or the one that the name of the configuration suggests. @param {HTMLFormElement} form */
function typeOf(form) {
  const value = (/** @type {string} */ name) => {
    const field = form.elements.namedItem(name);
    return field instanceof HTMLInputElement || field instanceof HTMLSelectElement ? field.value : "";
  };
  const name = value("dataId") || (new URL(form.action).searchParams.get("dataId") ?? "");
  return value("type") || name.replace(/.*\./, "").replace("yml", "yaml");
}

/** Keeps the layer in line with the text area. @param {HTMLFormElement} form @param {HTMLTextAreaElement} area @param {number} mistake */
function addLayer(form, area, mistake) {
  const layer = span("layer", "");
  layer.ariaHidden = "true";
  area.before(layer);
  /** `null` after a change. @type {string[] | null} */
  let lines = null;
  let frame = 0;
  const paint = () => {
    lines ??= area.value.split("\n");
    const height = Number.parseFloat(getComputedStyle(area).lineHeight);
    const first = Math.floor(area.scrollTop / height);
    const source = Object.hasOwn(TOKENS, typeOf(form)) && TOKENS[typeOf(form)];
    const tokens = source ? new RegExp(source, "g") : null;
    const rows = lines.slice(first, first + area.clientHeight / height + 2).map((line, offset) => {
      const [row, text] = [span(first + offset + 1 === mistake ? "line wrong" : "line", ""), span("text", "")];
      text.append(...coloured(line, tokens));
      row.append(span("number", String(first + offset + 1)), text);
      return row;
    });
    layer.replaceChildren(...rows);
    layer.style.setProperty("--left", `${-area.scrollLeft}px`);
    layer.style.setProperty("--top", `${first * height - area.scrollTop}px`);
    area.parentElement?.style.setProperty("--digits", String(String(lines.length).length));
  };
  // An insertion of many lines has an event for each.
  const paintSoon = () => {
    cancelAnimationFrame(frame);
    frame = requestAnimationFrame(paint);
  };
  form.addEventListener("input", ({ target }) => {
    if (target === area) [lines, mistake] = [null, 0];
    paintSoon();
  });
  area.addEventListener("scroll", paintSoon);
  new ResizeObserver(paintSoon).observe(area);
  paint();
}

/** Replaces a range as typing does, so that it can be undone. @param {HTMLTextAreaElement} area @param {number} start @param {number} end @param {string} text */
function type(area, start, end, text) {
  area.setSelectionRange(start, end);
  document.execCommand(text ? "insertText" : "delete", false, text);
}

/** Tab and Shift+Tab indent by the step that the content has, and Enter keeps the indentation. @param {HTMLTextAreaElement} area */
function helpToIndent(area) {
  let isLeaving = false;
  area.addEventListener("keydown", (event) => {
    const mayLeave = isLeaving;
    isLeaving = event.key === "Escape" || (isLeaving && event.key === "Shift");
    const isPlain = !(event.ctrlKey || event.metaKey || event.altKey || event.isComposing);
    if (!isPlain || !(event.key === "Enter" || (event.key === "Tab" && !mayLeave))) return;
    event.preventDefault();
    const { value, selectionStart: start, selectionEnd: end } = area;
    const lineStart = start === 0 ? 0 : value.lastIndexOf("\n", start - 1) + 1;
    const step = /^(?:\t| {2,4})(?=\S)/m.exec(value)?.[0] ?? "  ";
    if (event.key === "Enter") {
      const before = value.slice(lineStart, start);
      type(area, start, end, `\n${/^[ \t]*/.exec(before)?.[0]}${/[:{[]$/.test(before) ? step : ""}`);
    } else if (start === end && !event.shiftKey) {
      type(area, start, end, step);
    } else {
      const lineEnd = `${value}\n`.indexOf("\n", Math.max(end - 1, start));
      const block = value.slice(lineStart, lineEnd);
      const moved = event.shiftKey ? block.replace(new RegExp(`^(?:\t| {1,${step.length}})`, "gm"), "") : block.replace(/^(?=.)/gm, step);
      if (moved === block) return;
      type(area, lineStart, lineEnd, moved);
      const cursor = Math.max(start + moved.length - block.length, lineStart);
      area.setSelectionRange(start === end ? cursor : lineStart, start === end ? cursor : lineStart + moved.length);
    }
  });
}

/** Puts the cursor at the start of a line, and scrolls to it. @param {HTMLTextAreaElement} area @param {number} number */
function jump(area, number) {
  const start = area.value.split("\n", number - 1).reduce((sum, line) => sum + line.length + 1, 0);
  area.setSelectionRange(start, start);
  area.scrollTop = Number.parseFloat(getComputedStyle(area).lineHeight) * (number - 3);
}

const area = document.querySelector("textarea[name=content]");
if (area instanceof HTMLTextAreaElement && area.form) {
  const { form } = area;
  let isUnsaved = "unsaved" in form.dataset || !document.getElementById("restored")?.hidden;
  // These reload the page, which brings the input back unless it is discarded. The capture phase comes before that reload.
  for (const control of document.querySelectorAll("#discard, #lang, #theme")) {
    control.addEventListener("click", () => (isUnsaved = false), { capture: true });
  }
  form.addEventListener("input", () => (isUnsaved = true));
  form.addEventListener("submit", () => (isUnsaved = false));
  addEventListener("beforeunload", (event) => isUnsaved && event.preventDefault());
  area.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit(document.getElementById("to-review"));
  });
  const link = form.querySelector("[data-line]");
  const mistake = link ? Math.max(Number(link.getAttribute("data-line")), 1) : 0;
  addLayer(form, area, mistake);
  helpToIndent(area);
  document.getElementById("keys")?.removeAttribute("hidden");
  if (mistake) jump(area, mistake);
  link?.addEventListener("click", () => {
    area.focus();
    jump(area, mistake);
  });
}
