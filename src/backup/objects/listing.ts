/** Lists the accounts, buckets, folders and objects of a backup. It reads rows, but no object data. */
import type { BackedUpEntry, ObjectListing, ObjectListingRequest } from '../../api/backups/backed-up-objects.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectKey } from '../../objects/index.ts';
import { END_OF_KEYS, rangeOf } from './parts.ts';
import { ProblemList, pathOf } from './problems.ts';
import { type RowOf, type StoredRow, sortKeyOf } from './rows.ts';
import { expectAny } from './selection.ts';
import type { StoredObjects } from './stored-objects.ts';

/** An entry, and the first sort key after all that it stands for. */
interface Position {
  readonly entry: BackedUpEntry;
  readonly nextKey: string;
}

export function parseListingPath(path: string): ObjectKey {
  const match = /^\/(?:([^/]+)(?:\/(?:([^/]+)(?:\/(.*))?)?)?)?$/s.exec(path);
  if (match === null || path.includes('\0'))
    throw new ArchipelagoError('invalid-argument', `'${path}' does not have the form /[ACCOUNT[/BUCKET[/PREFIX]]]`);
  const [, account = '', container = '', name = ''] = match;
  return { account, container, name };
}

/** Returns the start of all sort keys in the site, an account, a bucket or a folder. */
const prefixOf = (key: ObjectKey) => (key.container ? sortKeyOf(key) : key.account && `${key.account}\0`);

/** Omits the accounts that are not in `accounts`. A page has all versions of its last name. */
export async function listRows(
  request: ObjectListingRequest,
  accounts: ReadonlySet<string>,
  stored: StoredObjects,
): Promise<Pick<ObjectListing, 'entries' | 'next' | 'damaged'>> {
  const parent = parseListingPath(request.path);
  const bucket = { ...parent, name: '' };
  if (parent.container) await expectAny(stored.rows([rangeOf(bucket)]), `bucket ${pathOf(bucket)}`);
  const [prefix, after] = [prefixOf(parent), Buffer.from(request.after ?? '', 'base64url').toString('latin1')];
  const range = { from: after.startsWith(prefix) ? after : prefix, to: prefix + END_OF_KEYS };
  const [entries, damaged] = [[] as BackedUpEntry[], new ProblemList()];
  let lastKey = '';
  for await (const row of stored.rows([range])) {
    if (row.kind === 'gap' && row.isRange) damaged.add(row, `the records from here on are incomplete: ${row.problem}`);
    if (sortKeyOf(row) < range.from || !accounts.has(row.account)) continue;
    if (row.kind === 'gap' && !row.isRange) damaged.add(row, row.problem);
    const position = positionOf(row, parent, request);
    if (position === null) continue;
    if (entries.length >= request.limit && position.nextKey !== lastKey)
      return { entries, next: Buffer.from(lastKey, 'latin1').toString('base64url'), damaged: damaged.view };
    entries.push(position.entry);
    lastKey = position.nextKey;
    if (position.entry.kind !== 'object') range.from = lastKey;
  }
  return { entries, next: null, damaged: damaged.view };
}

function positionOf(row: StoredRow, parent: ObjectKey, request: ObjectListingRequest): Position | null {
  const { account, container, name } = row;
  if (!request.recursive && !parent.account) return groupOf('account', { account, container: '', name: '' });
  if (!request.recursive && !parent.container)
    return container ? groupOf('bucket', { account, container, name: '' }) : null;
  if (row.kind !== 'version' || !(request.versions || (row.isLatest && !row.settings.isMarker))) return null;
  const slash = request.folders ? name.indexOf('/', parent.name.length) : -1;
  if (slash !== -1) return groupOf('folder', { account, container, name: name.slice(0, slash + 1) });
  return { entry: describeVersion(row), nextKey: `${sortKeyOf(row)}\0` };
}

const groupOf = (kind: 'account' | 'bucket' | 'folder', key: ObjectKey): Position => ({
  entry: { kind, path: pathOf(key), name: key.name || key.container || key.account },
  nextKey: prefixOf(key) + END_OF_KEYS,
});

function describeVersion(row: RowOf<'version'>): BackedUpEntry {
  const { size, slo, headers, modifiedAtMs, version, isVersioned, isMarker } = row.settings;
  return {
    kind: 'object',
    path: pathOf(row),
    name: row.name,
    size: headers['x-object-manifest'] === undefined ? (slo?.size ?? size) : null,
    modifiedAt: new Date(modifiedAtMs).toISOString(),
    versionId: isVersioned ? String(version) : 'null',
    isLatest: row.isLatest,
    isDeleteMarker: isMarker === true,
  };
}
