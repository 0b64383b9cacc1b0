import { visible } from './text.ts';

const WIDTH = 100;

/** Wraps text after a label, keeping each command in backquotes on one line so that it can be copied. */
export function wrap(label: string, text: string): string {
  const lines: string[] = [];
  let line = label.trimEnd();
  for (const word of visible(text).match(/(?:`[^`]*`|\S)+/g) ?? []) {
    if (line.length > label.length && line.length + 1 + word.length > WIDTH) {
      lines.push(line);
      line = ' '.repeat('  Remedy:'.length);
    }
    line += ` ${word}`;
  }
  return [...lines, line].join('\n');
}
