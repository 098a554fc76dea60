/** Computes which part of a chart is shown, and how large. */
import type { Box, Geometry } from './geometry.ts';
import { readableScale } from './layout.ts';

export type Size = Pick<Box, 'width' | 'height'>;
export type Point = Pick<Box, 'x' | 'y'>;

/** The chart's origin on the screen, and its scale. */
export interface View extends Point {
  readonly scale: number;
}

const scaleMin = 0.1;
const scaleMax = 4;
/** Limits how far a small chart is enlarged. */
const fitScaleMax = 1.25;
const margin = 8;
/** Keeps the active state clear of the buttons at the bottom edge. */
const toolsHeight = 44;

const clamp = (value: number, min: number, max: number) => Math.max(min, Math.min(max, value));

/** Returns the view that centres the whole content. */
export function fitView(content: Size, size: Size): View {
  const fitting = Math.min(
    (size.width - 2 * margin) / Math.max(1, content.width),
    (size.height - 2 * margin) / Math.max(1, content.height),
  );
  const scale = clamp(fitting, scaleMin, fitScaleMax);
  return {
    scale,
    x: (size.width - content.width * scale) / 2,
    y: (size.height - content.height * scale) / 2,
  };
}

/**
 * Returns the whole chart if it is readable. Otherwise returns a readable part, around the
 * active state and, if they fit, its neighbours.
 */
export function focusView(geometry: Geometry, size: Size, activePaths: ReadonlySet<string>): View {
  const fitted = fitView(geometry, size);
  if (fitted.scale >= readableScale) return fitted;
  const { nodes, edges } = geometry;
  const active = nodes.filter(({ node }) => activePaths.has(node.path) && !node.children.length);
  const isActive = (path: string) => active.some(({ node }) => node.path === path);
  const neighbours = nodes.filter(({ node: { path } }) =>
    edges.some(
      ({ edge: { from, to } }) =>
        (to === path && isActive(from)) || (from === path && isActive(to)),
    ),
  );
  const scale = readableScale;
  const place = (axis: 'x' | 'y', extent: 'width' | 'height', endMargin: number) => {
    const room = size[extent];
    const span = (boxes: readonly Box[]) => [
      Math.min(...boxes.map((box) => box[axis])) * scale,
      Math.max(...boxes.map((box) => box[axis] + box[extent])) * scale,
    ];
    const length = geometry[extent] * scale;
    if (length <= room) return (room - length) / 2;
    if (active.length === 0) return margin;
    const [first = 0, last = 0] = span([...active, ...neighbours]);
    const [start = 0, end = 0] = span(active);
    const middle = last - first <= room ? (first + last) / 2 : (start + end) / 2;
    const centred = clamp(room / 2 - middle, room - length - endMargin, margin);
    return clamp(centred, margin - start, room - endMargin - end);
  };
  return { scale, x: place('x', 'width', margin), y: place('y', 'height', toolsHeight) };
}

/** Zooms around the point (x, y). */
export function zoomView(view: View, factor: number, x: number, y: number): View {
  const scale = clamp(view.scale * factor, scaleMin, scaleMax);
  const change = scale / view.scale;
  return { scale, x: x - (x - view.x) * change, y: y - (y - view.y) * change };
}

/** Follows a pointer. With a second one at `other`, this is a pinch around their midpoint. */
export function dragView(view: View, from: Point, to: Point, other?: Point): View {
  const share = other === undefined ? 1 : 0.5;
  const x = view.x + (to.x - from.x) * share;
  const moved = { ...view, x, y: view.y + (to.y - from.y) * share };
  if (other === undefined) return moved;
  const distance = (point: Point) => Math.max(1, Math.hypot(point.x - other.x, point.y - other.y));
  return zoomView(moved, distance(to) / distance(from), (to.x + other.x) / 2, (to.y + other.y) / 2);
}
