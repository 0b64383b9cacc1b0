/** Requests for an account: what there is in it, and what is known of it. */
import {
  type AccountRecord,
  containersIn,
  LISTED_AT_ONCE,
  type ListedContainer,
  type ListQuery,
  listed,
  type ObjectCalls,
  type Subdirectory,
} from '../../objects/index.ts';
import { ACCOUNT_PREFIX, type Answer, notAllowed, nothing, refused, text } from '../object-http/exchange.ts';
import { FORMS, formatContainers, formOf, listQueryOf, MAX_LISTED } from './listing.ts';
import { keptHeaders, withoutSecrets } from './metadata.ts';
import type { Visit } from './swift.ts';

const METHODS = ['GET', 'HEAD', 'POST'];
const NONE: AccountRecord = { containers: 0, objects: 0, bytes: 0, headers: {}, createdAtMs: 0 };

/** `others` are containers that are not stored; `objects` is null where there are only these. */
export async function answerAccount(
  visit: Visit,
  objects: ObjectCalls | null,
  others: readonly ListedContainer[],
): Promise<Answer> {
  const { request, query, address, found, isOwner } = visit;
  const { account } = address;
  if (request.method === 'POST' && objects !== null) {
    const problem = await objects.changeAccount({ account, headers: keptHeaders('account', request.headers) });
    return problem === null ? nothing(204) : refused(problem.refused);
  }
  if (!METHODS.includes(request.method)) return notAllowed(METHODS, 'Accounts are made by an administrator.');
  const { containers, objects: count, bytes, headers, createdAtMs } = found.account ?? NONE;
  const sum = (of: (container: ListedContainer) => number) => others.reduce((total, each) => total + of(each), 0);
  const counts = {
    ...(isOwner ? headers : withoutSecrets(headers)),
    'x-account-container-count': containers + others.length,
    'x-account-object-count': count + sum((each) => each.objects),
    'x-account-bytes-used': bytes + sum((each) => each.bytes),
    'x-timestamp': (createdAtMs / 1000).toFixed(5),
  };
  if (request.method === 'HEAD') return nothing(204, counts);
  const [form, asked] = [formOf(query, request.headers), listQueryOf(query)];
  if (form === null) return text(406, 'Lists are text/plain, application/json or application/xml.');
  if (asked === null) return text(412, `The limit is a number up to ${MAX_LISTED}.`);
  const stored =
    objects === null
      ? []
      : await inPages(asked, (page) => objects.containers({ account, query: page }).then(containersIn));
  return listAnswer(merged(stored, others, asked), form, counts, (rows) =>
    formatContainers(`${ACCOUNT_PREFIX}${account}`, rows, form),
  );
}

export async function inPages<Row extends { readonly name: string }>(
  query: ListQuery,
  list: (page: ListQuery) => Promise<(Row | Subdirectory)[]>,
): Promise<(Row | Subdirectory)[]> {
  const all: (Row | Subdirectory)[] = [];
  for (let { marker } = query; ; ) {
    const limit = Math.min(LISTED_AT_ONCE, query.limit - all.length);
    const page = limit === 0 ? [] : await list({ ...query, limit, marker });
    all.push(...page);
    const last = page.at(-1);
    if (last === undefined || page.length < limit) return all;
    marker = 'subdir' in last ? last.subdir : last.name;
  }
}

/** A page of the stored ones is still one when others take their places in it. */
function merged(
  stored: readonly (ListedContainer | Subdirectory)[],
  others: readonly ListedContainer[],
  query: ListQuery,
): (ListedContainer | Subdirectory)[] {
  const nameOf = (row: ListedContainer | Subdirectory) => ('subdir' in row ? row.subdir : row.name);
  const order = (a: string, b: string) => (query.reverse ? -1 : 1) * Buffer.compare(Buffer.from(a), Buffer.from(b));
  const more = listed(others, query).filter((row) => !stored.some((each) => nameOf(each) === nameOf(row)));
  return [...stored, ...more].sort((a, b) => order(nameOf(a), nameOf(b))).slice(0, query.limit);
}

export function listAnswer<Row>(
  rows: readonly Row[],
  form: keyof typeof FORMS,
  headers: Answer['headers'],
  format: (rows: readonly Row[]) => string,
): Answer {
  // Nothing has no text, but is an empty list in JSON.
  return {
    status: rows.length === 0 && form === 'plain' ? 204 : 200,
    headers: { ...headers, 'content-type': FORMS[form] },
    body: format(rows),
  };
}
