/** Locates a syntax error in JSON. The messages of `JSON.parse` have a position only for some kinds of error. */

/** Returns a phrase such as `unexpected character ] at line 3, column 7`. The text must be invalid. */
export function describeJsonError(text: string): string {
  let [valid, invalid] = [0, text.length + 1];
  while (invalid - valid > 1) {
    const middle = (valid + invalid) >>> 1;
    if (canContinue(text.slice(0, middle))) valid = middle;
    else invalid = middle;
  }
  const lines = text.slice(0, valid).split('\n');
  const column = [...lines.at(-1)!].length + 1;
  return `unexpected ${nameOf(text.codePointAt(valid))} at line ${lines.length}, column ${column}`;
}

/** Whether some valid document starts with `prefix`. */
function canContinue(prefix: string): boolean {
  try {
    JSON.parse(prefix);
    return true;
  } catch (error) {
    const { message } = error as SyntaxError;
    const position = / at position (\d+)(?: \(line \d+ column \d+\))?$/.exec(message)?.[1];
    return message.startsWith('Unexpected end') || Number(position) >= prefix.length;
  }
}

/** A byte order mark or a typographic quote is easier to find by its code point. */
function nameOf(code: number | undefined): string {
  if (code === undefined) return 'end';
  if (code > 0x20 && code < 0x7f) return `character ${String.fromCharCode(code)}`;
  return `character U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
}
