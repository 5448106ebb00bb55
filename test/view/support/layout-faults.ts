import type { Page } from "playwright-core";

/**
 * Describes each word that is split over two lines, and each word or control that overlaps another
 * or leaves the window. It ignores the canvases, and what is scrolled out of sight.
 */
export function layoutFaults(page: Page): Promise<readonly string[]> {
  return page.evaluate(`{
    const faults = [];
    const pieces = [];
    const isShown = (element) =>
      element.checkVisibility({ visibilityProperty: true }) && !element.closest(".hidden, .skip");

    // Only the part of a piece that its scrolling ancestors show can overlap anything.
    const add = (name, element, { left, right, top, bottom }) => {
      if (left < 0 || right > innerWidth) faults.push(name + " leaves the window");
      for (let outer = element; outer !== document.body; outer = outer.parentElement) {
        if (getComputedStyle(outer).overflowY === "visible") continue;
        const box = outer.getBoundingClientRect();
        [top, bottom] = [Math.max(top, box.top), Math.min(bottom, box.bottom)];
      }
      // On a phone, the controls of the time float above the page.
      const { position } = getComputedStyle(element.closest(".controls") ?? element);
      const floats = position === "sticky";
      pieces.push({ name, element, floats, left, right, top, bottom });
    };

    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
      const text = texts.currentNode;
      if (!isShown(text.parentElement)) continue;
      for (const { 0: word, index } of text.data.matchAll(/\\w+/g)) {
        const range = new Range();
        range.setStart(text, index);
        range.setEnd(text, index + word.length);
        const lines = [...range.getClientRects()].filter(({ width }) => width > 0);
        if (lines.length > 1) faults.push(word + " is broken");
        if (lines.length === 1) add(word, text.parentElement, lines[0]);
      }
    }
    for (const control of [...document.querySelectorAll("button, select, input")].filter(isShown)) {
      add("[" + control.textContent + "]", control, control.getBoundingClientRect());
    }

    // The boxes of letters in tight lines share a few pixels, although the letters do not touch.
    const overlap = (a, b) =>
      Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1 &&
      Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 4;
    const isOwnText = (word, control) =>
      control.element.matches("button") && control.element.contains(word.element);
    for (const [at, a] of pieces.entries()) {
      for (const b of pieces.slice(at + 1)) {
        if (a.floats !== b.floats || !overlap(a, b) || isOwnText(a, b)) continue;
        faults.push(a.name + " overlaps " + b.name);
      }
    }
    faults;
  }`);
}
