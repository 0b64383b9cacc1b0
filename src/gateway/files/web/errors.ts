/** Words the errors of the object client for the page, whose users have no command line. It needs no browser. */
import { ArchipelagoError } from '../../../base/portable.ts';
import { gatewayCodeOf } from '../../../object-client/responses.ts';

const HINTS = new Map<unknown, string>([
  ['over-quota', 'delete files and empty the trash, or ask the operator for more space'],
  ['forbidden', 'ask the owner for access'],
  ['restricted-key', 'sign in with an unrestricted key'],
]);
const COMMAND_LINE = /`|--[a-z]|\bcommand\b|\bslash\b/;
const MAX_LINES = 4;

export function rewordError(error: unknown): unknown {
  if (!(error instanceof ArchipelagoError)) return error;
  const lines = error.message.split('\n').map((line) =>
    line
      // The list of the accounts that share something has no path.
      .replace(/^object:\/: /, 'cannot list the shares: ')
      .replace(/^object:\/(?:[^/ ]+\/)?(.*?)(?= to object:|: | (?:is|does|has|was|exists|already) |$)/, '“$1”')
      .replace(/ object:\/[^/ ]+\//g, ' ')
      .replace(/: (The|A) container /, ': $1 bucket ')
      .replace(': The object ', ': The file ')
      .replace(/ \(HTTP \d+\)$/, '.'),
  );
  const hints = [HINTS.get(gatewayCodeOf(error)), ...(error.hint ?? '').split('; ')];
  return {
    message: [...lines.slice(0, MAX_LINES), ...(lines.length > MAX_LINES ? ['Others are not listed'] : [])].join(' '),
    hint: hints.filter((hint) => hint && !COMMAND_LINE.test(hint)).join('; '),
  };
}

/** For a request whose refusal has a meaning: returns null for it, and throws any other error. */
export function ignoreRefusal(error: unknown): null {
  if (error instanceof ArchipelagoError && ['forbidden', 'read-only', 'unsupported-version'].includes(error.code))
    return null;
  throw error;
}
