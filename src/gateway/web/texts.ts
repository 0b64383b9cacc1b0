/** Converts between values and the text of form fields and commands. It needs no browser. */
import { formatLabel, isPadded } from '../../base/portable.ts';

export function labelLines(labels: Readonly<Record<string, string>>): string[] {
  return Object.entries(labels).map(([key, value]) => formatLabel(key, value));
}

/** Parses lines of `KEY=VALUE`, and of `KEY-`, which removes a label. Spaces around a value are dropped. */
export function parseLabels(text: string): Record<string, string | null> {
  const lines = text.split(/\r?\n/).filter((line) => line.trim() !== '');
  return Object.fromEntries(
    lines.map((line) => {
      const at = line.indexOf('=');
      if (at > 0) return [line.slice(0, at).trim(), parseValue(line.slice(at + 1).trim())];
      if (at < 0 && /.-$/.test(line.trim())) return [line.trim().slice(0, -1), null];
      throw new Error(`the label '${line}' must have the form KEY=VALUE`);
    }),
  );
}

/** Reverses the quoting of `formatLabel`. */
function parseValue(text: string): string {
  const [, quoted = ''] = /^"(.*)"$/s.exec(text) ?? [];
  return isPadded(quoted) ? quoted : text;
}

/** Returns only what the user has edited, so that a label that another client has set meanwhile is kept. */
export function labelChanges(before: Readonly<Record<string, string>>, text: string): Record<string, string | null> {
  const after = new Map(Object.entries(parseLabels(text)));
  const shown = parseLabels(labelLines(before).join('\n'));
  const removed = Object.keys(before).flatMap((key) => (after.has(key) ? [] : [[key, null]]));
  return Object.fromEntries([...removed, ...[...after].filter(([key, value]) => shown[key] !== value)]);
}

/** Quotes a text as one word of a POSIX shell. */
export function shellWord(text: string): string {
  return /^\w[\w@%+=:,./-]*$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

/**
 * Returns false for a name that a snippet must replace by the id: one that a command takes for an option, that a URL
 * cannot carry, or that has characters which are invisible or which XML cannot represent.
 */
export function isSnippetName(name: string): boolean {
  return !/^-|^\.\.?$|[\p{Cf}\p{Zl}\p{Zp}\p{Noncharacter_Code_Point}]/u.test(name);
}
