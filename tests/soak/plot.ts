/** Plots the samples as an SVG: a row for each kind of process, a column for each measure, and a line for each host. */
import { roundedUp } from '#bench/coord/timeline/chart.ts';
import type { History } from './journal.ts';

const CELL = { width: 320, height: 120 };
const PANEL = { width: 255, height: 70, left: 45, top: 60 };
const COLORS: Record<string, string> = { a: '#0072b2', b: '#d55e00', c: '#009e73' };
const STYLE =
  'text{font:12px system-ui,sans-serif;fill:#333}.end{text-anchor:end}path{fill:none;stroke-linecap:round}';

interface Sample {
  readonly atMs: number;
  readonly host: string;
  readonly name: string;
  readonly pid?: number;
}

export function plot(history: History): string {
  const startMs = history.start[0]!.atMs;
  const spanMs = Math.max(history.process.at(-1)!.atMs - startMs, 1);
  const toX = (atMs: number) => Math.round(Math.min((atMs - startMs) / spanMs, 1) * PANEL.width);
  const shades = history.step
    .filter(({ name }) => name === 'quiet')
    .map(
      ({ fromMs, atMs }) =>
        `<rect x="${toX(fromMs)}" width="${toX(atMs) - toX(fromMs)}" height="${PANEL.height}" fill="#eee"/>`,
    );

  const drawColumn = <Each extends Sample>(
    title: string,
    all: Each[],
    read: (sample: Each) => number,
  ) =>
    [...Map.groupBy(all, ({ name }) => name)].map(([name, samples]) => {
      const top = roundedUp(samples.reduce((most, each) => Math.max(most, read(each)), 1));
      const toPoint = (each: Each) =>
        `${toX(each.atMs)},${Math.round(PANEL.height * (1 - read(each) / top))}`;
      const lines = [...Map.groupBy(samples, ({ host }) => host)].map(([host, own]) => {
        // Grouped first, so that the rows have the same order in each column.
        const lives = [...Map.groupBy(own, ({ pid }) => pid).values()];
        const path = lives.map((life) => `M${[...new Set(life.map(toPoint))].join(' ')}h0`);
        return `<path stroke="${COLORS[host]}" d="${path.join('')}"/>`;
      });
      return [
        ...shades,
        `<path stroke="#999" d="M0,0V${PANEL.height}H${PANEL.width}"/>`,
        ...lines,
        `<text y="-8">${name}: ${title}</text>`,
        `<text class="end" x="-5" y="8">${top}</text><text class="end" x="-5" y="${PANEL.height}">0</text>`,
        `<text class="end" x="${PANEL.width}" y="${PANEL.height + 14}">${Math.round(spanMs / 60_000)} min</text>`,
      ].join('');
    });

  const live = [...Map.groupBy(history.process, ({ name }) => name).values()]
    .flat()
    .filter(({ liveMiB }) => liveMiB !== undefined);
  const columns = [
    drawColumn('resident, MiB', history.process, ({ memoryMiB }) => memoryMiB),
    drawColumn('live, MiB', live, ({ liveMiB }) => liveMiB!),
    drawColumn('descriptors', history.process, ({ descriptors }) => descriptors),
    drawColumn('disk, MiB', history.disk, ({ diskMiB }) => diskMiB),
  ];
  const hosts = Object.entries(COLORS).map(
    ([host, color]) => `<tspan fill="${color}">host ${host}</tspan>`,
  );
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${columns.length * CELL.width} ${PANEL.top + columns[0]!.length * CELL.height}" role="img">`,
    `<title>Memory, descriptors and disk during a soak run</title><style>${STYLE}</style>`,
    '<rect width="100%" height="100%" fill="#fff"/>',
    `<text x="${PANEL.left}" y="22">${hosts.join(', ')}. A line breaks where its process restarts. Shaded periods have no faults.</text>`,
    ...columns.flatMap((panels, column) =>
      panels.map(
        (panel, row) =>
          `<g transform="translate(${PANEL.left + column * CELL.width} ${PANEL.top + row * CELL.height})">${panel}</g>`,
      ),
    ),
    '</svg>\n',
  ].join('\n');
}
