/** Fits a table into a terminal. Optional columns are shortened or hidden; all others wrap, and lose no character. */
import { graphemes, shorten, width } from './text.ts';

export const COLUMN_GAP = '  ';
/** Optional columns are hidden before a name of up to this part of the line wraps: 48 of 80 hold a Ganeti disk's. */
const MAX_WORD_PART = 0.6;
const MIN_SENTENCE_WIDTH = 32;
const MIN_SHORTENED_WIDTH = 24;
/** A terminal that is too narrow even for this wraps the lines itself. */
const MIN_WRAPPED_WIDTH = 6;
const CONTINUATION = '  ';

type Rows = readonly (readonly string[])[];

interface Column {
  readonly place: number;
  readonly title: string;
  readonly fullWidth: number;
  /** No row has a value. */
  readonly isBlank: boolean;
  width: number;
}

/** Takes escaped cells. `optional` has titles, the most useful first. `hidden` omits the columns without values. */
export function fitTable(
  header: readonly string[],
  rows: Rows,
  optional: readonly string[],
  available: number,
): { header: string[]; rows: Rows; hidden: string[] } {
  const columns = header.map((title, place): Column => {
    const cells = rows.map((row) => row[place]!);
    const fullWidth = widest([title, ...cells]);
    const wanted = optional.includes(title) ? MIN_SHORTENED_WIDTH : unbrokenWidth(cells, available);
    const isBlank = cells.every((cell) => cell === '-' || cell === '');
    return { place, title, fullWidth, isBlank, width: Math.min(fullWidth, Math.max(wanted, width(title))) };
  });
  const shown = allotWidths(columns, optional, available);
  const linesOf = (row: readonly string[]) => {
    const cells = shown.map((column) =>
      optional.includes(column.title)
        ? [shorten(row[column.place]!, column.width)]
        : wrap(row[column.place]!, column.width),
    );
    const length = Math.max(...cells.map((lines) => lines.length));
    return Array.from({ length }, (_, line) => cells.map((lines) => lines[line] ?? ''));
  };
  return {
    header: shown.map(({ title }) => title),
    rows: rows.flatMap(linesOf),
    hidden: columns.filter((column) => !shown.includes(column) && !column.isBlank).map(({ title }) => title),
  };
}

export function widest(texts: readonly string[]): number {
  return texts.reduce((most, text) => Math.max(most, width(text)), 0);
}

function unbrokenWidth(cells: readonly string[], available: number): number {
  const longestWord = widest(cells.flatMap((cell) => cell.split(' ')));
  return Math.min(Math.max(longestWord, MIN_SENTENCE_WIDTH), Math.floor(available * MAX_WORD_PART));
}

/** Returns the columns to show, and sets their widths. */
function allotWidths(columns: readonly Column[], optional: readonly string[], available: number): Column[] {
  const shown = columns.filter(({ title }) => !optional.includes(title));
  const spare = () =>
    shown.reduce((left, column) => left - column.width - COLUMN_GAP.length, available + COLUMN_GAP.length);
  while (spare() < 0) {
    const [column] = shown
      .filter((each) => each.width > Math.max(MIN_WRAPPED_WIDTH, width(each.title)))
      .sort((a, b) => b.width - a.width);
    if (column === undefined) break;
    column.width--;
  }
  const candidates = optional.flatMap((title) => columns.filter((column) => column.title === title));
  const addIfItFits = (column: Column) => column.width + COLUMN_GAP.length <= spare() && shown.push(column);
  for (const column of candidates) if (!column.isBlank) addIfItFits(column);
  for (const column of shown) column.width = Math.min(column.fullWidth, column.width + Math.max(0, spare()));
  for (const column of candidates) if (column.isBlank) addIfItFits(column);
  return shown.sort((a, b) => a.place - b.place);
}

/** Breaks escaped text into lines: at a space, after a slash or a comma, before an @, or else within a word. */
export function wrap(text: string, columns: number): string[] {
  if (width(text) <= columns) return [text];
  const pieces = text
    .split(/(?<=[ /,])|(?=@)/)
    .flatMap((word, place) =>
      width((place === 0 ? '' : CONTINUATION) + word.trimEnd()) <= columns ? word : graphemes(word),
    );
  const lines: string[] = [];
  let line = '';
  for (const piece of pieces) {
    if (width((line + piece).trimEnd()) > columns) {
      lines.push(line.trimEnd());
      line = CONTINUATION;
    }
    line += piece;
  }
  return [...lines, line.trimEnd()];
}
