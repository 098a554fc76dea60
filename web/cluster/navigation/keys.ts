/**
 * Keyboard shortcuts of the shell and the current view. They are disabled in text fields and
 * dialogs.
 */
import { useEffect, useRef } from 'preact/hooks';

/** Maps `KeyboardEvent.key` to a description and a handler. */
export type Keys = Readonly<Record<string, readonly [description: string, handler: () => void]>>;

/** Most recently mounted first. */
const bindings: { current: Keys }[] = [];

export function useKeys(keys: Keys): void {
  const latest = useRef(keys);
  latest.current = keys;
  useEffect(() => {
    bindings.unshift(latest);
    return () => void bindings.splice(bindings.indexOf(latest), 1);
  }, []);
}

export function getActiveKeys(): Keys {
  return Object.assign({}, ...bindings.map(({ current }) => current).reverse());
}

export function listenToKeys(): void {
  addEventListener('keydown', (event) => {
    const { key, ctrlKey, metaKey, altKey, defaultPrevented } = event;
    const target = event.target as HTMLElement;
    if (ctrlKey || metaKey || altKey || defaultPrevented || target.closest('dialog')) return;
    if (target.matches('input:not([type=checkbox], [type=radio]), textarea, select')) {
      if (key === 'Escape') target.blur();
      return;
    }
    if ((key === 'Enter' || key === ' ') && target.matches('a, button, summary, input')) return;
    const handler = getActiveKeys()[key]?.[1];
    if (handler === undefined) return;
    event.preventDefault();
    handler();
  });
}

/** Moves the focus among the links marked `data-row`. */
function stepRows(by: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')];
  const at = rows.indexOf(document.activeElement as HTMLElement);
  rows[Math.max(0, Math.min(rows.length - 1, at + by))]?.focus();
}

export const rowKeys: Keys = {
  j: ['Next row', () => stepRows(1)],
  k: ['Previous row', () => stepRows(-1)],
};
