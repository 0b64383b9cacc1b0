/** Command output: results as one JSON value or as tables, and errors as JSON or text. */
import {
  ArchipelagoError,
  escapeJsonControls,
  isJournal,
  isOutOfSpace,
  isSystemError,
  JOURNAL_PREFIXES,
} from '../base/index.ts';
import { COLUMN_GAP, fitTable, widest, wrap } from './table-layout.ts';
import { visible, visibleLines, width, withoutControls } from './text.ts';

/** For a terminal that reports no size. */
const DEFAULT_COLUMNS = 80;

/** A command's result, in machine-readable and human-readable form. */
export interface Result {
  json: unknown;
  text: string;
  /** 1 if the result itself reports a failure, such as a check that found damage. */
  exitStatus?: number;
}

export function printResult({ json, text }: Result, asJson: boolean): void {
  const line = asJson ? escapeJsonControls(JSON.stringify(json)) : withoutControls(text);
  if (line !== '') process.stdout.write(`${line}\n`);
}

/**
 * Captures write errors on standard output, so that a full disk does not crash the process. The returned function
 * resolves when all output is flushed, and rejects if a write failed.
 */
export function watchOutput(): () => Promise<void> {
  let failure: NodeJS.ErrnoException | null = null;
  process.stdout.on('error', (error) => {
    failure ??= error;
  });
  // An error on standard error cannot be reported anywhere.
  process.stderr.on('error', () => undefined);
  return async () => {
    await new Promise<void>((resolve) => process.stdout.write('', () => resolve()));
    // The reader may close the pipe early, as `head` does.
    if (failure === null || isSystemError(failure, 'EPIPE')) return;
    const isFull = isOutOfSpace(failure);
    const message = `cannot write the result to standard output: ${isFull ? 'no space left' : failure.message}`;
    throw new ArchipelagoError(isFull ? 'no-space' : 'io-error', message, {
      cause: failure,
      hint: 'the operation itself succeeded',
    });
  };
}

export function printError(error: ArchipelagoError, asJson: boolean): void {
  if (asJson) {
    printDiagnostic(escapeJsonControls(JSON.stringify({ error: error.toBody() })), 'error');
    return;
  }
  printDiagnostic(`error: ${visibleLines(error.message)}`, 'error');
  if (error.hint !== null) printDiagnostic(`hint: ${visibleLines(error.hint)}`, 'error');
  // Print the stack of an internal error, for the bug report.
  if (error.code === 'internal' && error.cause instanceof Error) printDiagnostic(String(error.cause.stack), 'error');
}

/** Prints lines on standard error, with their priority if that is the systemd journal. */
export function printDiagnostic(text: string, level: keyof typeof JOURNAL_PREFIXES): void {
  const prefix = isJournal(2) ? JOURNAL_PREFIXES[level] : '';
  process.stderr.write(`${prefix}${withoutControls(text).replaceAll('\n', `\n${prefix}`)}\n`);
}

/** Names what a command is waiting for. It also prints to a pipe, where the command would otherwise be silent. */
export function printWaitNotice(notice: string): void {
  // Erases a progress bar, which its next update draws again.
  if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
  printDiagnostic(visible(notice), 'warn');
}

export function warn(warnings: readonly string[] = []): void {
  for (const warning of warnings) printDiagnostic(`warning: ${visible(warning)}`, 'warn');
}

/**
 * Renders a table. `right` names the right-aligned (numeric) columns. `optional` names those that a narrow terminal may
 * hide, the most useful first. A pipe gets all columns, and one line for each row.
 */
export function table(
  header: readonly string[],
  cells: readonly (readonly string[])[],
  right: readonly string[] = [],
  optional: readonly string[] = [],
): string {
  const rows = cells.map((row) => row.map(visible));
  if (!process.stdout.isTTY) return alignColumns(header, rows, right);
  const available = process.stdout.columns || Number(process.env['COLUMNS']) || DEFAULT_COLUMNS;
  const { hidden, ...fitted } = fitTable(header, rows, optional, available);
  const note = hidden.length === 0 ? [] : wrap(`(Hidden: ${hidden.join(', ')}. Add \`| cat\` to see all.)`, available);
  return [alignColumns(fitted.header, fitted.rows, right), ...note].join('\n');
}

function alignColumns(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  right: readonly string[],
): string {
  const widths = header.map((title, column) => widest([title, ...rows.map((row) => row[column]!)]));
  const line = (row: readonly string[]) =>
    row
      .map((cell, column) => {
        const padding = ' '.repeat(widths[column]! - width(cell));
        return right.includes(header[column]!) ? padding + cell : cell + padding;
      })
      .join(COLUMN_GAP)
      .trimEnd();
  return [header, ...rows].map(line).join('\n');
}

/** Renders one aligned `key: value` pair per line. */
export function sheet(entries: readonly (readonly [string, string])[]): string {
  const keyWidth = widest(entries.map(([key]) => key));
  return entries.map(([key, value]) => `${`${key}:`.padEnd(keyWidth + 2)}${visible(value)}`.trimEnd()).join('\n');
}
