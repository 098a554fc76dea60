/** Measures a chart's container and controls its viewport: wheel, pinch, drag and buttons. */
import type { RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Geometry } from '../../chart/geometry.ts';
import {
  dragView,
  fitView,
  focusView,
  type Point,
  type Size,
  type View,
  zoomView,
} from '../../chart/view.ts';

export function useSize(container: RefObject<HTMLElement | null>): Size | undefined {
  const [size, setSize] = useState<Size>();
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => {
      const { width, height } = entry!.contentRect;
      setSize({ width, height });
    });
    observer.observe(container.current!);
    return () => observer.disconnect();
  }, [container]);
  return size;
}

export interface ViewControl {
  fit(): void;
  /** Returns to the readable view that follows the active state. */
  follow(): void;
  zoom(factor: number): void;
}

/**
 * Pans and zooms `layer` inside `surface`. The transform changes with every wheel event, so it is
 * written directly to the DOM without rendering.
 */
export function useView(
  surface: RefObject<SVGSVGElement | null>,
  layer: RefObject<SVGGElement | null>,
  geometry: Geometry,
  size: Size,
  activePaths: ReadonlySet<string>,
): ViewControl {
  const { current: state } = useRef({
    view: fitView(geometry, size),
    mode: 'follow' as 'follow' | 'fit' | 'manual',
  });
  const show = (view: View, mode: typeof state.mode = 'manual') => {
    Object.assign(state, { view, mode });
    layer.current?.setAttribute('transform', `translate(${view.x} ${view.y}) scale(${view.scale})`);
  };
  const control: ViewControl = {
    fit: () => show(fitView(geometry, size), 'fit'),
    follow: () => show(focusView(geometry, size, activePaths), 'follow'),
    zoom: (factor) => show(zoomView(state.view, factor, size.width / 2, size.height / 2)),
  };
  // What the user has panned or zoomed to stays, but means nothing in another layout.
  useLayoutEffect(() => {
    if (state.mode === 'manual') state.mode = 'follow';
  }, [geometry]);
  useLayoutEffect(() => {
    if (state.mode !== 'manual') control[state.mode]();
  }, [geometry, size.width, size.height, activePaths]);
  useLayoutEffect(() => {
    const element = surface.current!;
    const pointers = new Map<number, Point>();
    const locate = ({ clientX, clientY }: MouseEvent): Point => {
      const { left, top } = element.getBoundingClientRect();
      return { x: clientX - left, y: clientY - top };
    };
    const wheel = (event: WheelEvent) => {
      event.preventDefault();
      const { x, y } = locate(event);
      // Browsers report a pinch on a touchpad as a wheel event with Ctrl, and with small deltas.
      show(zoomView(state.view, Math.exp(-event.deltaY * (event.ctrlKey ? 0.01 : 0.0015)), x, y));
    };
    const down = (event: PointerEvent) => {
      // A captured pointer would take the click away from a link.
      if (event.button !== 0 || (event.target as Element).closest('a')) return;
      element.setPointerCapture(event.pointerId);
      pointers.set(event.pointerId, locate(event));
      element.classList.add('is-dragged');
    };
    const move = (event: PointerEvent) => {
      const from = pointers.get(event.pointerId);
      if (from === undefined) return;
      const other = [...pointers.values()].find((point) => point !== from);
      pointers.set(event.pointerId, locate(event));
      show(dragView(state.view, from, locate(event), other));
    };
    const up = (event: PointerEvent) => {
      pointers.delete(event.pointerId);
      element.classList.toggle('is-dragged', pointers.size > 0);
    };
    const controller = new AbortController();
    const { signal } = controller;
    element.addEventListener('wheel', wheel, { passive: false, signal });
    element.addEventListener('pointerdown', down, { signal });
    element.addEventListener('pointermove', move, { signal });
    element.addEventListener('pointerup', up, { signal });
    element.addEventListener('pointercancel', up, { signal });
    return () => controller.abort();
  }, []);
  return control;
}
