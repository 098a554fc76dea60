/** A virtualized list of fixed-height rows: only the visible rows are in the DOM. */
import type { RefObject, VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Content, html } from './html.ts';

export interface VisibleRange {
  readonly first: number;
  /** Exclusive. */
  readonly end: number;
}

/** Extra rows rendered above and below, so that fast scrolling shows no gaps. */
const overscanRows = 8;

export function useVisibleRange(
  scroller: RefObject<HTMLElement | null>,
  rowHeight: number,
  count: number,
): VisibleRange {
  const [viewport, setViewport] = useState({ top: 0, height: 600 });
  useLayoutEffect(() => {
    const element = scroller.current!;
    const read = () =>
      setViewport((before) =>
        before.top === element.scrollTop && before.height === element.clientHeight
          ? before
          : { top: element.scrollTop, height: element.clientHeight },
      );
    read();
    element.addEventListener('scroll', read, { passive: true });
    const observer = new ResizeObserver(read);
    observer.observe(element);
    return () => {
      element.removeEventListener('scroll', read);
      observer.disconnect();
    };
  }, [scroller]);
  const first = Math.max(0, Math.floor(viewport.top / rowHeight) - overscanRows);
  return {
    first: Math.min(first, count),
    end: Math.min(count, Math.ceil((viewport.top + viewport.height) / rowHeight) + overscanRows),
  };
}

/** Scrolls the minimum distance that makes a row visible. */
export function showRow(element: HTMLElement, rowHeight: number, index: number): void {
  const top = index * rowHeight;
  if (top < element.scrollTop) element.scrollTop = top;
  else if (top + rowHeight > element.scrollTop + element.clientHeight)
    element.scrollTop = top + rowHeight - element.clientHeight;
}

export interface VirtualListProps {
  readonly class: string;
  readonly label: string;
  readonly rowHeight: number;
  readonly count: number;
  readonly row: (index: number) => Content;
  /** The row under the keyboard cursor. It is scrolled into view when it changes. */
  readonly cursorIndex: number;
  readonly cursorId: string | undefined;
  readonly onKeyDown?: (event: KeyboardEvent) => void;
  readonly onFocus?: () => void;
}

export function VirtualList(props: VirtualListProps): VNode {
  const scroller = useRef<HTMLDivElement>(null);
  const { first, end } = useVisibleRange(scroller, props.rowHeight, props.count);
  useEffect(() => {
    if (props.cursorIndex >= 0) showRow(scroller.current!, props.rowHeight, props.cursorIndex);
  }, [props.cursorIndex, props.rowHeight]);
  const rows: Content[] = [];
  for (let index = first; index < end; index += 1) rows.push(props.row(index));
  return html`
    <div
      ref=${scroller}
      class=${`scroller ${props.class}`}
      role="listbox"
      tabindex="0"
      aria-label=${props.label}
      aria-activedescendant=${props.cursorId}
      onKeyDown=${props.onKeyDown}
      onFocus=${props.onFocus}
    >
      <div class="scroller-whole" style=${{ height: `${props.count * props.rowHeight}px` }}>
        <div style=${{ transform: `translateY(${first * props.rowHeight}px)` }}>${rows}</div>
      </div>
    </div>
  `;
}
