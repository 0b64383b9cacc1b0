/** Words the errors of the object client for the page, whose users have no command line. It needs no browser. */
import { ArchipelagoError } from '../../../base/portable.ts';
import { gatewayCodeOf, partsOf } from '../../../object-client/responses.ts';
import { formatClauses, formatPhrase, type Wording, withoutCli } from '../../../object-client/wording.ts';

const HINTS = new Map<unknown, string>([
  ['over-quota', 'delete files and empty the trash, or ask the operator for more space'],
  ['forbidden', 'ask the owner for access'],
  ['restricted-key', 'sign in with an unrestricted key'],
]);
/** The gateway's own texts for these codes speak of containers and objects. */
const REFUSALS = new Map([
  ['container-name', 'The bucket name is too long'],
  ['lock-needs-versioning', 'A bucket with object lock must keep versioning enabled'],
  ['lock-on-manifest', 'The bucket locks new objects, but cannot lock segments. Upload the object whole'],
  ['no-class', 'The storage class of the bucket has been removed. Ask the operator to set another one'],
  ['no-container', 'The bucket does not exist'],
  ['no-lock', 'The bucket does not have object lock'],
  ['no-object', 'The file does not exist'],
  ['not-empty', 'The bucket is not empty: it has objects or old versions, such as those in its trash'],
]);
const MAX_LINES = 4;

const WORDING: Wording = {
  path({ account, container, name }) {
    // Only the list of the accounts that share something has no account.
    if (account === '') return 'cannot list the shares';
    return `“${[container || account, name].filter(Boolean).join('/')}”`;
  },
  refusal: ({ text, gatewayCode }) => `${REFUSALS.get(gatewayCode) ?? text}.`,
};

export function rewordError(error: unknown): unknown {
  if (!(error instanceof ArchipelagoError)) return error;
  const { lines, clauses } = partsOf(error);
  const shown = lines.slice(0, MAX_LINES).map((line) => formatPhrase(line, WORDING));
  return {
    message: [...shown, ...(lines.length > MAX_LINES ? ['Others are not listed'] : [])].join(' '),
    hint: formatClauses([HINTS.get(gatewayCodeOf(error)) ?? '', ...withoutCli(clauses)]),
  };
}

/** For a request whose refusal has a meaning: returns null for it, and throws any other error. */
export function ignoreRefusal(error: unknown): null {
  if (error instanceof ArchipelagoError && ['forbidden', 'read-only'].includes(error.code)) return null;
  throw error;
}
