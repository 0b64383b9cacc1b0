/** Words the errors of the admin API for the forms, whose users see no request and no option. It needs no browser. */
import { violatesSchema } from '../../../api/operation.ts';

/** A problem of a schema error starts with its place: `'name' in the body: `. */
const PLACE = /(?:^|; )(?:'([^']*)' in )?the (?:body|path|query): /;
/** A problem may end with its rule in parentheses. */
const RULE = /^(.*?) \(((?:a|an|the|with) .*)\)$/s;
const OPTION = /(?<![\w'"-])--[a-z][a-z-]*/g;
const COMMAND = /(`archipelago [^`]+`)/;

/** The form fields, by the command-line option that a message names. */
const FIELDS = new Map([
  ['--all', 'All volumes'],
  ['--account', 'Account'],
  ['--bandwidth', 'Bandwidth'],
  ['--chunk-size', 'Chunk size'],
  ['--keep', 'Keep'],
  ['--keep-daily', 'Keep daily'],
  ['--keep-monthly', 'Keep monthly'],
  ['--keep-removed', 'Keep removed'],
  ['--keep-weekly', 'Keep weekly'],
  ['--key-file', 'Key file'],
  ['--label', 'Label'],
  ['--parallel', 'Parallel volumes'],
  ['--to', 'Backup target'],
  ['--verify-every', 'Verify every'],
]);

interface ErrorText {
  readonly message: string;
  readonly hint: string | null;
}

export function rewordError(error: unknown): unknown {
  const { message, hint = null } = Object(error) as Partial<ErrorText>;
  if (typeof message !== 'string') return error;
  if (violatesSchema({ hint })) return rewordSchemaError(message);
  return { message: nameFields(message), hint: hint && rewordHint(hint) };
}

function rewordSchemaError(text: string): ErrorText {
  const [, ...parts] = text.split(PLACE);
  const problems: string[] = [];
  const rules = new Set<string>();
  for (let at = 0; at < parts.length; at += 2) {
    const [, cause = parts[at + 1]!, rule] = RULE.exec(parts[at + 1]!) ?? [];
    const subject = subjectOf(parts[at]);
    problems.push(rule === undefined ? `${subject} is invalid: ${lowerFirst(cause)}` : `${subject} ${cause}`);
    if (rule !== undefined) rules.add(rule);
  }
  return { message: problems.join('; ') || text, hint: [...rules].join('; ') || null };
}

/** Turns `blockSize` into "the block size", and `labels.a b` into "the label 'a b'". */
function subjectOf(path: string | undefined): string {
  if (path === undefined) return 'the input';
  if (path.startsWith('labels.')) return `the label '${path.slice('labels.'.length)}'`;
  // The body of a label change has the keys at its top level.
  if (!/^[a-z][A-Za-z]*$/.test(path)) return `'${path}'`;
  return `the ${path.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)}`;
}

const lowerFirst = (text: string) => text.replace(/^[A-Z](?=[a-z])/, (letter) => letter.toLowerCase());

/** Drops the advice that needs an option which no form has. A whole command stays. */
function rewordHint(text: string): string | null {
  const isUsable = (clause: string) => outsideCommands(clause).every((part) => part.search(OPTION) < 0);
  return nameFields(text).split('; ').filter(isUsable).join('; ') || null;
}

const outsideCommands = (text: string) => text.split(COMMAND).filter((_, place) => place % 2 === 0);

function nameFields(text: string): string {
  const nameField = (option: string) => (FIELDS.has(option) ? `“${FIELDS.get(option)}”` : option);
  return text
    .split(COMMAND)
    .map((part, place) => (place % 2 === 0 ? part.replace(OPTION, nameField) : part))
    .join('');
}
