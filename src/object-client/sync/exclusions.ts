/** The patterns of `--exclude`. */
import { ArchipelagoError } from '../../base/index.ts';

/** Takes a name relative to the synchronized folder. The name of a folder must end with a slash. */
export type IsExcluded = (name: string) => boolean;

const TOKENS = /(?<=^|\/)\*\*\/|\*+|\\.|\[[!^]?.[^\]]*\]|\{[^{}]*,[^{}]*\}|./gsu;

export function compileExclusions(globs: readonly string[]): IsExcluded {
  const patterns = globs.map(compile);
  return (name) => patterns.some((pattern) => pattern.test(name));
}

/** The expression also matches every name below a matching folder. */
function compile(glob: string): RegExp {
  const invalid = (problem: string) =>
    new ArchipelagoError('invalid-argument', `--exclude '${glob}' ${problem}`, {
      hint: "a pattern is relative to the synchronized folder, such as '*.tmp', 'cache/' or '/build/**/*.o'",
    });
  const [, anchor, body = '', slash] = /^(\.?\/)?(.*?)(\/)?$/s.exec(glob)!;
  if (body.split('/').some((part) => /^\.{0,2}$/.test(part))) throw invalid('cannot match any name');
  if (/\[:\w+:\]/.test(body)) throw invalid('has a named character class, which is not supported');
  if (/(?<!\\)\{[^}]*(\{|[{,]\/|\/[,}])|(?<!\\)\{\//.test(body))
    throw invalid('has nested braces, or an alternative that begins or ends with a slash');
  // The last part must not be empty, or `a/*` would match the folder `a/` itself.
  const end = `(?<=[^/])${slash ? '/' : '(?:/|$)'}`;
  try {
    return new RegExp(`${anchor ? '^' : '(?:^|/)'}${body.replace(TOKENS, translate)}${end}`, 'su');
  } catch {
    throw invalid('has an invalid range of characters');
  }
}

function translate(token: string): string {
  if (token === '**/') return '(?:.*/)?';
  if (token.startsWith('*')) return token === '*' ? '[^/]*' : '.*';
  if (token.startsWith('{') && token.length > 1) {
    const alternatives = token.slice(1, -1).split(',');
    return `(?:${alternatives.map((each) => each.replace(TOKENS, translate)).join('|')})`;
  }
  if (token === '?') return '[^/]';
  const [, negation, members] = /^\[([!^])?(.+)\]$/s.exec(token) ?? [];
  if (members !== undefined) return `(?!/)[${negation ? '^' : ''}${members.replace(/[^-]/gu, escapeCharacter)}]`;
  return escapeCharacter(token.replace(/^\\(?=.)/s, ''));
}

const escapeCharacter = (character: string): string => `\\u{${character.codePointAt(0)!.toString(16)}}`;
