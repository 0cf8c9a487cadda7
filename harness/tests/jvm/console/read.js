// What the content area and the dialogs show, a line per text, field and choice. Messages that vanish are left out.
(() => {
  const lines = [];
  const read = (node) => {
    if (node.nodeType === Node.TEXT_NODE) {
      if (node.data.trim()) lines.push(node.data.trim());
      return;
    }
    if (node.nodeType !== Node.ELEMENT_NODE || !node.checkVisibility()) return;
    if (node.matches('.monaco-editor')) {
      // The editor keeps its lines in any order.
      const rows = [...node.querySelectorAll('.view-line')].sort((a, b) => parseInt(a.style.top) - parseInt(b.style.top));
      lines.push(...rows.map((it) => it.innerText.replaceAll('\u00a0', ' ')));
    } else if (node.matches('input[type=radio], input[type=checkbox]')) {
      lines.push(node.checked ? '(x)' : '( )');
    } else if (node.matches('input, textarea')) {
      lines.push(`[${node.value}]`);
    } else if (node.matches('p, pre')) {
      lines.push(node.innerText.trim());
    } else {
      node.childNodes.forEach(read);
    }
  };
  document.querySelectorAll('.right-panel, .next-dialog').forEach(read);
  return lines.join('\n');
})()
