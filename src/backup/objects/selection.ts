/** Selects the rows of a restore. */
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectKey, RestoreScope } from '../../objects/index.ts';
import { includesKey, type KeyRange, parentsOf, rangeBelow, rangeOf } from './parts.ts';
import { pathOf } from './problems.ts';
import type { ObjectRestoreRequest } from './requests.ts';
import { type RowOf, type Rows, type StoredRow, sortKeyOf } from './rows.ts';
import { findSegments } from './segments.ts';
import type { StoredObjects } from './stored-objects.ts';

const FOLDER_TYPE = /^application\/(directory|folder|x-directory)\s*(;|$)/i;

export interface Selection {
  readonly scope: RestoreScope;
  readonly rows: Rows;
}

/** Fails before any change if the backup lacks the bucket, the folder or the object. */
export async function select(request: ObjectRestoreRequest, stored: StoredObjects): Promise<Selection[]> {
  const { bucket, object } = request;
  const accounts = [...request.accounts.keys()];
  if (bucket === undefined)
    return [{ scope: { level: 'account' }, rows: stored.rows(accounts.map((account) => rangeBelow(`${account}\0`))) }];
  const key = { account: accounts[0] ?? '', container: bucket.name, name: object?.name ?? '' };
  const newBucket = bucket.newName;
  if (object === undefined) return selectBucket(key, newBucket, stored);
  const { name: from, newName: to = from, versionId } = object;
  if (object.isRecursive) return selectFolder(key, to, newBucket, stored);
  if (versionId === undefined && (await isFolder(key, stored)))
    throw new ArchipelagoError('invalid-argument', `${pathOf(key)} is a folder`, {
      hint: 'add --recursive to restore the folder with its objects',
    });
  const read = (ranges: KeyRange[]) =>
    versionId === undefined ? stored.rows(ranges) : onlyVersion(stored.rows(ranges), (row) => hasId(row, versionId));
  await expectAny(
    read([rangeOf(key)]),
    `${versionId === undefined ? 'object' : `version ${versionId} of`} ${pathOf(key)}`,
  );
  const renamedObject = to === from && (newBucket ?? bucket.name) === bucket.name ? undefined : { from, to };
  const segments = await findSegments(read([rangeOf(key)]), stored);
  return [
    { scope: { level: 'object' }, rows: stored.rows(segments) },
    { scope: { level: 'object', newBucket, renamedObject }, rows: read([...parentsOf(key), rangeOf(key)]) },
  ];
}

async function selectBucket(
  key: ObjectKey,
  newBucket: string | undefined,
  stored: StoredObjects,
): Promise<Selection[]> {
  await expectAny(stored.rows([rangeOf(key)]), `bucket ${pathOf(key)}`);
  const content = rangeBelow(sortKeyOf(key));
  const segments = await findSegments(stored.rows([content]), stored, Number.POSITIVE_INFINITY);
  const isInPlace = (newBucket ?? key.container) === key.container;
  const outside = segments.filter(({ from }) => !isInPlace || !includesKey(content, from));
  return [
    { scope: { level: 'object' }, rows: stored.rows(outside) },
    { scope: { level: 'bucket', newBucket }, rows: stored.rows([...parentsOf(key), content]) },
  ];
}

const asFolder = (name: string) => (name === '' || name.endsWith('/') ? name : `${name}/`);
const isFolderMarker = (row: StoredRow) => row.kind === 'version' && FOLDER_TYPE.test(row.settings.contentType);

async function selectFolder(
  key: ObjectKey,
  newName: string,
  newBucket: string | undefined,
  stored: StoredObjects,
): Promise<Selection[]> {
  const folder = { from: asFolder(key.name), to: asFolder(newName) };
  const content = rangeBelow(sortKeyOf({ ...key, name: folder.from }));
  const marker = rangeOf({ ...key, name: folder.from.slice(0, -1) });
  const ranges = (await hasRow(stored.rows([marker]), isFolderMarker)) ? [marker, content] : [content];
  await expectAny(stored.rows(ranges), `folder ${pathOf({ ...key, name: folder.from })}`);
  const isInPlace = folder.from === folder.to && newBucket === undefined;
  // The copy of a folder gets no large objects.
  const segments = isInPlace ? await findSegments(stored.rows(ranges), stored) : [];
  const outside = segments.filter(({ from }) => !includesKey(content, from));
  return [
    { scope: { level: 'object' }, rows: stored.rows(outside) },
    { scope: { level: 'folder', newBucket, folder }, rows: stored.rows([...parentsOf(key), ...ranges]) },
  ];
}

/** Whether the name has objects below it, and is itself at most their marker. */
async function isFolder(key: ObjectKey, stored: StoredObjects): Promise<boolean> {
  const isFile = (row: StoredRow) => row.kind === 'version' && !row.settings.isMarker && !isFolderMarker(row);
  if (!key.name.endsWith('/') && (await hasRow(stored.rows([rangeOf(key)]), isFile))) return false;
  const below = stored.rows([rangeBelow(sortKeyOf({ ...key, name: asFolder(key.name) }))]);
  // Lost records after a marker may be those of its objects.
  return hasRow(below, (row) => (row.kind === 'gap' ? key.name.endsWith('/') : row.name !== key.name));
}

/** Omits all other versions with their pieces, and makes this one the latest. */
export async function* onlyVersion(rows: Rows, isWanted: (row: RowOf<'version'>) => boolean): Rows {
  let [isInWanted, isFound] = [false, false];
  let gap: StoredRow | undefined;
  for await (const row of rows) {
    if (row.kind === 'version') isInWanted = isWanted(row);
    isFound ||= isInWanted;
    if (row.kind === 'version' && isInWanted) yield { ...row, isLatest: true };
    else if (isInWanted || row.name === '' || (row.kind === 'gap' && row.isRange)) yield row;
    else if (row.kind === 'gap') gap = row;
  }
  // An unreadable record may be that of the version.
  if (gap && !isFound) yield gap;
}

function hasId({ settings: { version, isVersioned } }: RowOf<'version'>, id: string): boolean {
  return id === String(version) || (id === 'null' && !isVersioned);
}

async function hasRow(rows: Rows, matches: (row: StoredRow) => boolean): Promise<boolean> {
  for await (const row of rows) if (matches(row)) return true;
  return false;
}

export async function expectAny(rows: Rows, what: string): Promise<void> {
  if (await hasRow(rows, () => true)) return;
  throw new ArchipelagoError('not-found', `the backup has no ${what}`, {
    hint: 'check the name with `archipelago backup ls object:PATH`, or choose another run with --at',
  });
}
