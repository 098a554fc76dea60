/** Measures a chart's container and controls its viewport: the wheel zooms and dragging pans. */
import type { RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

export interface Size {
  readonly width: number;
  readonly height: number;
}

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

export interface View {
  readonly scale: number;
  readonly x: number;
  readonly y: number;
}

const scaleMin = 0.1;
const scaleMax = 4;
/** Limits how far a small chart is enlarged. */
const fitScaleMax = 1.25;

/** Returns the view that centres the whole content. */
export function fitView(content: Size, size: Size): View {
  const margin = 8;
  const scale = Math.max(
    scaleMin,
    Math.min(
      fitScaleMax,
      (size.width - 2 * margin) / Math.max(1, content.width),
      (size.height - 2 * margin) / Math.max(1, content.height),
    ),
  );
  return {
    scale,
    x: (size.width - content.width * scale) / 2,
    y: (size.height - content.height * scale) / 2,
  };
}

/** Zooms around the point (x, y). */
export function zoomView(view: View, factor: number, x: number, y: number): View {
  const scale = Math.min(scaleMax, Math.max(scaleMin, view.scale * factor));
  const change = scale / view.scale;
  return { scale, x: x - (x - view.x) * change, y: y - (y - view.y) * change };
}

export interface ViewControl {
  fit(): void;
  pan(x: number, y: number): void;
}

/**
 * Pans and zooms `layer` inside `surface`. The transform changes with every wheel event, so it is
 * written directly to the DOM without rendering.
 */
export function useView(
  surface: RefObject<SVGSVGElement | null>,
  layer: RefObject<SVGGElement | null>,
  content: Size,
  size: Size,
): ViewControl {
  const state = useRef({ view: fitView(content, size), moved: false, content, size });
  const show = (view: View) => {
    state.current.view = view;
    layer.current?.setAttribute('transform', `translate(${view.x} ${view.y}) scale(${view.scale})`);
  };
  const control: ViewControl = {
    fit() {
      state.current.moved = false;
      show(fitView(state.current.content, state.current.size));
    },
    pan(x, y) {
      const { view } = state.current;
      state.current.moved = true;
      show({ ...view, x: view.x + x, y: view.y + y });
    },
  };
  useLayoutEffect(() => {
    const isNew = state.current.content.width !== content.width;
    state.current.content = content;
    state.current.size = size;
    // A resize fits the chart again, unless the user has panned or zoomed. A new layout always
    // does.
    if (isNew || !state.current.moved) control.fit();
    else show(state.current.view);
  }, [content.width, content.height, size.width, size.height]);
  useLayoutEffect(() => {
    const element = surface.current!;
    const wheel = (event: WheelEvent) => {
      event.preventDefault();
      const { left, top } = element.getBoundingClientRect();
      state.current.moved = true;
      // Browsers report a pinch on a touchpad as a wheel event with Ctrl, and with small deltas.
      const factor = Math.exp(-event.deltaY * (event.ctrlKey ? 0.01 : 0.0015));
      show(zoomView(state.current.view, factor, event.clientX - left, event.clientY - top));
    };
    const down = (event: PointerEvent) => {
      if (event.button !== 0) return;
      element.setPointerCapture(event.pointerId);
      element.classList.add('is-dragged');
    };
    const move = (event: PointerEvent) => {
      if (element.hasPointerCapture(event.pointerId)) control.pan(event.movementX, event.movementY);
    };
    const up = () => element.classList.remove('is-dragged');
    element.addEventListener('wheel', wheel, { passive: false });
    element.addEventListener('pointerdown', down);
    element.addEventListener('pointermove', move);
    element.addEventListener('pointerup', up);
    element.addEventListener('pointercancel', up);
    return () => {
      element.removeEventListener('wheel', wheel);
      element.removeEventListener('pointerdown', down);
      element.removeEventListener('pointermove', move);
      element.removeEventListener('pointerup', up);
      element.removeEventListener('pointercancel', up);
    };
  }, []);
  return control;
}
