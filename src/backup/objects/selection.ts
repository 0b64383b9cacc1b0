/** Selects the rows of a restore. */
import { z } from 'zod';
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectKey, RestoreScope } from '../../objects/index.ts';
import { END_OF_KEYS, type KeyRange } from './parts.ts';
import { pathOf } from './problems.ts';
import type { ObjectRestoreRequest } from './requests.ts';
import { type RowOf, type StoredRow, sortKeyOf } from './rows.ts';
import type { StoredObjects } from './stored-objects.ts';

/** The limits of static large objects. */
const MANIFEST = { depth: 10, bytes: 16 << 20, segments: 100_000 };
const manifestSchema = z.array(z.object({ name: z.string().optional() }));

type Rows = AsyncIterable<StoredRow>;

export interface Selection {
  readonly scope: RestoreScope;
  readonly rows: Rows;
}

export const rangeOf = (key: ObjectKey): KeyRange => ({ from: sortKeyOf(key), to: sortKeyOf(key) });
const rangeBelow = (prefix: string): KeyRange => ({ from: prefix, to: prefix + END_OF_KEYS });
const parentsOf = (key: ObjectKey) => [rangeOf({ ...key, container: '', name: '' }), rangeOf({ ...key, name: '' })];

/** Fails before any change if the backup lacks the bucket or the object. */
export async function select(request: ObjectRestoreRequest, stored: StoredObjects): Promise<Selection[]> {
  const { bucket, object } = request;
  const accounts = [...request.accounts.keys()];
  if (bucket === undefined)
    return [{ scope: { level: 'account' }, rows: stored.rows(accounts.map((account) => rangeBelow(`${account}\0`))) }];
  const key = { account: accounts[0] ?? '', container: bucket.name, name: object?.name ?? '' };
  const newBucket = bucket.newName;
  if (object === undefined) {
    await expectAny(stored.rows([rangeOf(key)]), `bucket ${pathOf(key)}`);
    return [
      { scope: { level: 'bucket', newBucket }, rows: stored.rows([...parentsOf(key), rangeBelow(sortKeyOf(key))]) },
    ];
  }
  const { name: from, newName: to = from, versionId } = object;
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

async function expectAny(rows: Rows, what: string): Promise<void> {
  for await (const _ of rows) return;
  throw new ArchipelagoError('not-found', `the backup has no ${what}`, {
    hint: 'check the name, or choose another run with --at',
  });
}

/** A large object is unreadable without its segments, which keep their names. */
async function findSegments(manifests: Rows, stored: StoredObjects): Promise<KeyRange[]> {
  const found = new Map<string, KeyRange>();
  let rows = manifests;
  for (let depth = 0; depth < MANIFEST.depth; depth++) {
    const added: KeyRange[] = [];
    for await (const range of segmentRanges(rows, stored)) {
      if (!found.has(range.to)) added.push(range);
      if (found.set(range.to, range).size > MANIFEST.segments)
        throw new ArchipelagoError('invalid-argument', `the object has more than ${MANIFEST.segments} segments`, {
          hint: 'restore its bucket, and those of its segments',
        });
    }
    rows = stored.rows(added);
  }
  return [...found.values()];
}

async function* segmentRanges(rows: Rows, stored: StoredObjects): AsyncGenerator<KeyRange> {
  let [missingBytes, pieces]: [number, RowOf<'piece'>[]] = [0, []];
  for await (const row of rows) {
    if (row.kind === 'version') {
      const { slo, size, headers } = row.settings;
      [missingBytes, pieces] = [slo && size <= MANIFEST.bytes ? size : 0, []];
      const prefix = segmentKey(row.account, unescapePath(headers['x-object-manifest'] ?? ''));
      if (prefix) yield* [...parentsOf(prefix), rangeBelow(sortKeyOf(prefix))];
    } else if (row.kind === 'piece' && missingBytes > 0) {
      pieces.push(row);
      missingBytes -= row.length;
      const paths = missingBytes === 0 ? await readSegmentPaths(pieces, stored) : [];
      for (const key of paths.flatMap((path) => segmentKey(row.account, path) ?? []))
        yield* [...parentsOf(key), rangeOf(key)];
    }
  }
}

async function readSegmentPaths(pieces: readonly RowOf<'piece'>[], stored: StoredObjects): Promise<string[]> {
  const content = Buffer.concat((await stored.read(pieces)).filter((data) => typeof data !== 'string'));
  try {
    return manifestSchema.parse(JSON.parse(content.toString())).flatMap(({ name }) => name ?? []);
  } catch {
    // The restore of the manifest itself reports its damage.
    return [];
  }
}

function segmentKey(account: string, path: string): ObjectKey | null {
  const [, container, name] = /^\/*([^/]+)\/(.+)$/s.exec(path) ?? [];
  return container === undefined || name === undefined ? null : { account, container, name };
}

/** Each character of a header is one byte. */
function unescapePath(value: string): string {
  const bytes = value.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
  return Buffer.from(bytes, 'latin1').toString();
}
