// The centre of the first element that matches, has this text (any if empty), and is not covered by another one.
(selector, text) => {
  for (const it of document.querySelectorAll(selector)) {
    if (!it.checkVisibility() || (text && it.innerText.trim() !== text)) continue;
    it.scrollIntoViewIfNeeded();
    const box = it.getBoundingClientRect();
    const centre = [box.x + box.width / 2, box.y + box.height / 2];
    if (!it.contains(document.elementFromPoint(...centre))) continue;
    // A dialog may begin to slide in before the click arrives. Such a click must have no effect, and sets `missed`.
    window.aim?.abort();
    window.aim = new AbortController();
    window.missed = false;
    for (const kind of ['mousedown', 'mouseup', 'click']) {
      const judge = (event) => {
        const mayChange = kind === 'mouseup' || (kind === 'click' && (!it.isConnected || it.closest('.monaco-editor')));
        window.missed ||= !mayChange && !it.contains(event.target);
        if (window.missed) {
          event.preventDefault();
          event.stopImmediatePropagation();
        }
        if (kind === 'click') window.aim.abort();
      };
      window.addEventListener(kind, judge, { capture: true, signal: window.aim.signal });
    }
    return centre;
  }
  return null;
}
