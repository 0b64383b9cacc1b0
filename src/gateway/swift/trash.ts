/**
 * `?trash` on a bucket, and `?usage` on an account. Every change is a POST without a body. An unknown parameter is
 * refused, because ignoring a misspelled one would select too much.
 */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { decodeName, firstHeader, type HttpResponse, json } from '../object-http/exchange.ts';
import type { SwiftRequest } from './parsing.ts';
import { notAllowed } from './responses.ts';

interface Operation {
  readonly method: 'GET' | 'POST';
  readonly parameters: readonly string[];
  run(context: core.ContainerContext, query: URLSearchParams): Promise<HttpResponse>;
}

const SELECTION = ['name', 'prefix', 'cursor', 'horizon', 'deletion'];
const DELETION_ID = /^[a-z][\w-]{0,63}$/i;

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  '': { method: 'GET', parameters: [], run: (context) => core.getTrash(context).then(json) },
  set: {
    method: 'POST',
    parameters: ['retention', 'confirm'],
    async run(context, query) {
      const retentionMs = retentionIn(query);
      await core.setTrash(context, retentionMs, flagIn(query, 'confirm'));
      return json({ retentionSeconds: retentionMs && retentionMs / 1000 });
    },
  },
  list: {
    method: 'GET',
    parameters: [...SELECTION, 'shallow'],
    run: (context, query) => core.listTrash(context, selectionIn(query), flagIn(query, 'shallow')).then(pageResponse),
  },
  restore: {
    method: 'POST',
    parameters: [...SELECTION, 'at', 'since', 'expose', 'keep-access', 'to'],
    run(context, query) {
      const [atMs, sinceMs, mayExpose] = [timeIn(query, 'at'), timeIn(query, 'since'), flagIn(query, 'expose')];
      const to = query.has('to') ? nameIn(query, 'to') : undefined;
      if (to === '' || (to !== undefined && !(query.has('name') && query.has('deletion'))))
        throw invalid('to must not be empty, and needs name and deletion.');
      if (to?.endsWith('/') && !nameIn(query, 'name').endsWith('/'))
        throw invalid('to must not end with a slash, because a file would look like a folder.');
      const options = { atMs, sinceMs, mayExpose, to, returnsAccess: flagIn(query, 'keep-access', true) };
      return core.restoreFromTrash(context, selectionIn(query), options).then(pageResponse);
    },
  },
  revert: {
    method: 'POST',
    parameters: ['name', 'version', 'from'],
    async run(context, query) {
      const [name, version] = [nameIn(query, 'name'), core.parseLimit(query.get('version') ?? '')];
      if (name === '' || !version) throw invalid('revert needs name, and version as a number.');
      await core.revertObject(context, name, { name: nameIn(query, 'from') || name, version });
      return json({});
    },
  },
  empty: {
    method: 'POST',
    parameters: [...SELECTION, 'all-versions'],
    run: (context, query) =>
      core.emptyTrash(context, selectionIn(query), flagIn(query, 'all-versions')).then(pageResponse),
  },
};

/** Returns null for a request that is about neither the trash nor usage. */
export function handleTrash({ method, query }: SwiftRequest, context: core.RequestContext) {
  if (query.size === 0) return null;
  const { account, container, name } = context.resource;
  if (container === null && method === 'GET' && query.has('usage'))
    return core.getUsage(context, nameIn(query, 'cursor')).then(json);
  const given = query.get('trash');
  if (given === null || (name !== null && (method === 'GET' || method === 'HEAD'))) return null;
  if (container === null || name !== null) throw invalid('?trash needs the URL of a bucket.');
  if (!Object.hasOwn(OPERATIONS, given))
    throw invalid('?trash takes no value, or set, list, restore, revert or empty.');
  const operation = OPERATIONS[given]!;
  if (method !== operation.method) return notAllowed([operation.method]);
  const known = ['trash', 'format', ...operation.parameters];
  if ([...query.keys()].some((each) => !known.includes(each) || query.getAll(each).length > 1))
    throw invalid(`This request takes only these parameters, each once: ${known.join(', ')}.`);
  return operation.run({ ...context, resource: { account, container, name } }, query);
}

const pageResponse = (page: { readonly horizon: number }) => json({ ...page, horizon: String(page.horizon) });

function selectionIn(query: URLSearchParams): core.TrashSelection {
  const isExact = query.has('name');
  const prefix = nameIn(query, isExact ? 'name' : 'prefix');
  if (isExact && (query.has('prefix') || prefix === '')) throw invalid('name must not be empty, and excludes prefix.');
  const cursor = query.get('cursor') ?? '';
  const horizon = query.has('horizon') ? core.parseLimit(query.get('horizon')!) : undefined;
  if (horizon === null || !/^[\w-]{0,1400}$/.test(cursor))
    throw invalid('cursor and horizon must be "next" and "horizon" of the previous response.');
  const deletionId = query.get('deletion') ?? undefined;
  if (
    deletionId !== undefined &&
    (!/^[\w-]{1,64}$/.test(deletionId) || query.has('at') || flagIn(query, 'all-versions'))
  )
    throw invalid('deletion must be a "deletionId" of the list, and excludes at and all-versions.');
  return { prefix, isExact, cursor, horizon, deletionId };
}

/** Returns the deletion that a `DELETE` or a bulk delete belongs to. */
export function deletionLabel({ headers }: SwiftRequest) {
  const id = firstHeader(headers, 'x-deletion-id');
  if (id === undefined) return undefined;
  const folder = decodeName(firstHeader(headers, 'x-deletion-folder') ?? '');
  if (!DELETION_ID.test(id)) throw invalid('X-Deletion-Id must be a letter and up to 63 letters, digits, - or _.');
  if (folder === null) throw invalid('X-Deletion-Folder must be a percent-encoded path.');
  return { id, folder };
}

function nameIn(query: URLSearchParams, parameter: string): string {
  const name = query.get(parameter) ?? '';
  if (Buffer.byteLength(name) <= core.MAX_NAME_BYTES && !name.includes('\0')) return name;
  throw invalid(`${parameter} must have at most ${core.MAX_NAME_BYTES} bytes, and no zero byte.`);
}

function retentionIn(query: URLSearchParams): number | null {
  if (query.get('retention') === 'off') return null;
  const retentionMs = (core.parseLimit(query.get('retention') ?? '') ?? 0) * 1000;
  if (core.isRetention(retentionMs)) return retentionMs;
  throw invalid(`retention must be off, or 1 to ${core.MAX_RETENTION_MS / 1000} seconds.`);
}

function timeIn(query: URLSearchParams, parameter: string): number | undefined {
  const given = query.get(parameter);
  if (given === null) return undefined;
  const time = new Date(given);
  if ([given, given.replace(/Z$/, '.000Z')].includes(time.toJSON())) return time.getTime();
  throw invalid(`${parameter} must be a time in UTC, as in 2026-01-31T12:00:00Z or 2026-01-31T12:00:00.250Z.`);
}

function flagIn(query: URLSearchParams, parameter: string, byDefault = false): boolean {
  const given = query.get(parameter) ?? String(byDefault);
  if (given !== 'true' && given !== 'false') throw invalid(`${parameter} must be true or false.`);
  return given === 'true';
}

const invalid = (message: string) => new ArchipelagoError('invalid-argument', message);
