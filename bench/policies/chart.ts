/** Draws one bar chart per column of a table, side by side, as an SVG. */

export interface BarColumn {
  readonly title: string;
  /** One per row. */
  readonly bars: readonly { readonly value: number; readonly label: string }[];
}

export interface BarTable {
  readonly title: string;
  /** The first row is the reference. */
  readonly rows: readonly string[];
  readonly columns: readonly BarColumn[];
}

const LABEL_WIDTH = 170;
const COLUMN_WIDTH = 140;
const BAR_WIDTH_MAX = 85;
const ROW_HEIGHT = 22;

export function drawBarTables(tables: readonly BarTable[]): string {
  const shapes: string[] = [];
  const addText = (x: number, y: number, text: string, weight = 400) =>
    shapes.push(
      `<text x="${x}" y="${y}" font-weight="${weight}">${text.replace(/[<&]/g, (c) => `&#${c.charCodeAt(0)};`)}</text>`,
    );
  let top = 0;
  for (const { title, rows, columns } of tables) {
    const getY = (row: number) => top + (row + 3) * ROW_HEIGHT;
    addText(10, getY(-2), title, 600);
    for (const [row, name] of rows.entries()) addText(10, getY(row), name);
    for (const [index, column] of columns.entries()) {
      const x = LABEL_WIDTH + index * COLUMN_WIDTH;
      const most = Math.max(...column.bars.map(({ value }) => value)) || 1;
      addText(x, getY(-1), column.title, 600);
      for (const [row, { value, label }] of column.bars.entries()) {
        const width = Math.round((value / most) * BAR_WIDTH_MAX);
        const fill = row === 0 ? '#999' : '#37a';
        shapes.push(
          `<rect x="${x}" y="${getY(row) - 12}" width="${width}" height="15" fill="${fill}"/>`,
        );
        addText(x + width + 4, getY(row), label);
      }
    }
    top = getY(rows.length);
  }
  const width = LABEL_WIDTH + tables[0]!.columns.length * COLUMN_WIDTH;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${top}" role="img" font-family="system-ui,sans-serif" font-size="13" fill="#333">`,
    `<title>Scheduling policies compared</title><rect width="${width}" height="${top}" fill="#fff"/>`,
    ...shapes,
    '</svg>\n',
  ].join('\n');
}
