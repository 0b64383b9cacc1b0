/** Draws the figures of a month as one SVG image, with a panel for each. All axes start at zero. */
import {
  BASE_DAY,
  type DayRecord,
  FIGURE_NAMES,
  FIGURES,
  type FigureName,
  formatFigure,
  LAST_DAY,
  limitOf,
  MAX_HEAP_RATIO,
  MAX_MALLOC_RATIO,
  MAX_RATIO,
  ratioOf,
  totalOf,
} from './series.ts';

const COLUMNS = 3;
const PANEL = { width: 310, height: 140 };
const PLOT = { left: 62, right: 294, top: 34, bottom: 116 };

const STYLE = `<style>
text { font: 11px sans-serif; fill: #555 }
.title { font-size: 12px; fill: #111 }
path { fill: none; stroke: #ddd }
.series { stroke: #1f63b5; stroke-width: 2; stroke-linejoin: round; stroke-linecap: round }
.limit { stroke: #c0392b; stroke-dasharray: 4 3 }
</style>`;

const LINE_HEIGHT = 17;
const LEGEND = [
  `Horizontal axis: the day of the month. Top right: day ${LAST_DAY} over day ${BASE_DAY}.`,
  `Dashed: the limit of ${MAX_RATIO} times day ${BASE_DAY}. It is ${MAX_HEAP_RATIO} for the live heap, and ${MAX_MALLOC_RATIO} for malloc.`,
  'The LevelDB files, the longest journal and the disk caches have a fixed limit.',
];

export function drawChart(records: readonly DayRecord[]): string {
  const panels = FIGURE_NAMES.map((name) => drawPanel(name, records));
  const legendTop = Math.ceil(panels.length / COLUMNS) * PANEL.height + LINE_HEIGHT;
  const [width, height] = [COLUMNS * PANEL.width, legendTop + LEGEND.length * LINE_HEIGHT];
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">`,
    '<title>The daily figures of the month soak</title>',
    STYLE,
    '<rect width="100%" height="100%" fill="#fff"/>',
    ...panels.flatMap((elements, index) => [
      `<g transform="translate(${(index % COLUMNS) * PANEL.width} ${Math.floor(index / COLUMNS) * PANEL.height})">`,
      ...elements,
      '</g>',
    ]),
    ...LEGEND.map((line, row) => text(12, legendTop + row * LINE_HEIGHT, line)),
    '</svg>\n',
  ].join('\n');
}

function drawPanel(name: FigureName, records: readonly DayRecord[]): string[] {
  const { title } = FIGURES[name];
  const points = records
    .map(({ day, figures }) => ({ day, value: totalOf(figures[name]) }))
    .filter(({ day, value }) => day <= LAST_DAY && !Number.isNaN(value));
  const heading = text(12, 22, title, 'class="title"');
  if (points.length === 0) return [heading];
  const limit = limitOf(name, records);
  const top = Math.max(limit || 0, ...points.map(({ value }) => value));
  const xOf = (day: number) => round(PLOT.left + ((PLOT.right - PLOT.left) * (day - 1)) / (LAST_DAY - 1));
  const yOf = (value: number) => round(PLOT.bottom - ((PLOT.bottom - PLOT.top) * value) / top);
  // An unknown day interrupts the line. A segment without length is a dot.
  const line = points.map(({ day, value }, index) =>
    points[index - 1]?.day === day - 1 ? `L${xOf(day)} ${yOf(value)}` : `M${xOf(day)} ${yOf(value)}h0`,
  );
  const ratio = ratioOf(name, records);
  return [
    heading,
    ...(Number.isNaN(ratio) ? [] : [text(PLOT.right, 22, `${ratio.toFixed(2)}×`, 'class="title" text-anchor="end"')]),
    ...[0, top / 2, top].flatMap((value) => [
      `<path d="M${PLOT.left} ${yOf(value)}H${PLOT.right}"/>`,
      text(PLOT.left - 5, round(yOf(value) + 4), formatFigure(name, value), 'text-anchor="end"'),
    ]),
    ...[1, BASE_DAY, LAST_DAY].flatMap((day) => [
      `<path d="M${xOf(day)} ${PLOT.top}V${PLOT.bottom}"/>`,
      text(xOf(day), PLOT.bottom + 14, String(day), 'text-anchor="middle"'),
    ]),
    ...(Number.isNaN(limit) ? [] : [`<path class="limit" d="M${xOf(BASE_DAY)} ${yOf(limit)}H${PLOT.right}"/>`]),
    `<path class="series" d="${line.join('')}"/>`,
  ];
}

function text(x: number, y: number, content: string, attributes?: string): string {
  return `<text x="${x}" y="${y}"${attributes ? ` ${attributes}` : ''}>${content}</text>`;
}

const round = (coordinate: number) => Math.round(coordinate * 10) / 10;
