/** Keys of the frame and of the view that is shown. None acts while something is typed, or a dialog is open. */
import { useEffect, useRef } from 'preact/hooks';

/** By `KeyboardEvent.key`: what it does, in words, and the deed. */
export type Keys = Readonly<Record<string, readonly [meaning: string, act: () => void]>>;

/** The latest first. */
const bound: { current: Keys }[] = [];

export function useKeys(keys: Keys): void {
  const latest = useRef(keys);
  latest.current = keys;
  useEffect(() => {
    bound.unshift(latest);
    return () => void bound.splice(bound.indexOf(latest), 1);
  }, []);
}

export function presentKeys(): Keys {
  return Object.assign({}, ...bound.map(({ current }) => current).reverse());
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
    const act = presentKeys()[key]?.[1];
    if (act === undefined) return;
    event.preventDefault();
    act();
  });
}

/** Moves the focus among the links that have `data-row`. */
function stepRows(by: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')];
  const at = rows.indexOf(document.activeElement as HTMLElement);
  rows[Math.max(0, Math.min(rows.length - 1, at + by))]?.focus();
}

export const rowKeys: Keys = {
  j: ['Next line', () => stepRows(1)],
  k: ['Line before', () => stepRows(-1)],
};
