/** What commands print: one JSON value, or tables for eyes; errors in their two forms. */
import { ArchipelagoError, escapeJsonControls, isJournal, JOURNAL_PREFIXES } from '../base/index.ts';
import { visible, visibleLines, width, withoutControls } from './text.ts';

/** What a command has to say, for programs and for people. */
export interface Result {
  json: unknown;
  text: string;
  /** 1 where the answer itself is bad news, as of a check that found damage. */
  exitStatus?: number;
}

export function printResult({ json, text }: Result, asJson: boolean): void {
  const line = asJson ? escapeJsonControls(JSON.stringify(json)) : withoutControls(text);
  if (line !== '') process.stdout.write(`${line}\n`);
}

/**
 * From now on a full disk is no crash. What it returns resolves when all that was printed has been taken, and rejects
 * when it was not.
 */
export function watchOutput(): () => Promise<void> {
  let failure: NodeJS.ErrnoException | null = null;
  process.stdout.on('error', (error) => {
    failure ??= error;
  });
  // There is nowhere left to tell it.
  process.stderr.on('error', () => undefined);
  return async () => {
    await new Promise<void>((resolve) => process.stdout.write('', () => resolve()));
    // Whoever reads us may stop reading, as `head` does.
    if (failure === null || failure.code === 'EPIPE') return;
    const isFull = failure.code === 'ENOSPC' || failure.code === 'EDQUOT';
    const message = `the answer cannot be written to standard output: ${isFull ? 'no space left' : failure.message}`;
    throw new ArchipelagoError(isFull ? 'no-space' : 'io-error', message, {
      cause: failure,
      hint: 'what was asked for has been done',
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
  // A bug of ours is worth its stack; whoever reports it has it at hand.
  if (error.code === 'internal' && error.cause instanceof Error) printDiagnostic(String(error.cause.stack), 'error');
}

/** Prints lines on standard error, with their priority if that is the systemd journal. */
export function printDiagnostic(text: string, level: keyof typeof JOURNAL_PREFIXES): void {
  const prefix = isJournal(2) ? JOURNAL_PREFIXES[level] : '';
  process.stderr.write(`${prefix}${withoutControls(text).replaceAll('\n', `\n${prefix}`)}\n`);
}

/** Columns padded to their widest cell. Numbers of any kind are to be given with `right`. */
export function table(
  header: readonly string[],
  cells: readonly (readonly string[])[],
  right: readonly string[] = [],
): string {
  const rows = cells.map((row) => row.map(visible));
  const widths = header.map((title, column) => Math.max(width(title), ...rows.map((row) => width(row[column]!))));
  const line = (row: readonly string[]) =>
    row
      .map((cell, column) => {
        const padding = ' '.repeat(widths[column]! - width(cell));
        return right.includes(header[column]!) ? padding + cell : cell + padding;
      })
      .join('  ')
      .trimEnd();
  return [header, ...rows].map(line).join('\n');
}

/** Keys and values, one a line. */
export function sheet(entries: readonly (readonly [string, string])[]): string {
  const widest = Math.max(...entries.map(([key]) => key.length));
  return entries.map(([key, value]) => `${`${key}:`.padEnd(widest + 2)}${visible(value)}`.trimEnd()).join('\n');
}
