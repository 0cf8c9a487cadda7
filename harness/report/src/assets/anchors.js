// Leads a typed anchor such as #case-N22 to its case, also where the page has no element with that id.

function followAnchor() {
  const id = location.hash.slice(1);
  if (!id || document.getElementById(id)) return;

  // A large page has moved its panels to further pages.
  /** @type {HTMLAnchorElement[]} */
  const parts = Array.from(document.querySelectorAll("a[data-panels]"));
  const part = parts.find((link) => link.dataset.panels?.split(" ").includes(id));
  if (part) {
    location.replace(`${part.href}#${id}`);
    return;
  }

  // A case without a difference has no panel, but it has a row in the list. An anchor escapes a byte as _XX.
  if (id.startsWith("case-") && document.querySelector("table.cases")) {
    const text = id.slice("case-".length).replace(/_([0-9A-F]{2})/g, "%$1");
    location.replace(`?show=all&text=${text}#cases`);
  }
}

addEventListener("hashchange", followAnchor);
followAnchor();
