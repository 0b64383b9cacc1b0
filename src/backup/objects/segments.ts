/** Finds the segments of the large objects in a backup. */
import { z } from 'zod';
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectKey } from '../../objects/index.ts';
import { type KeyRange, parentsOf, rangeBelow, rangeOf } from './parts.ts';
import { type RowOf, type Rows, sortKeyOf } from './rows.ts';
import type { StoredObjects } from './stored-objects.ts';

/** The limits of static large objects. */
const MANIFEST = { depth: 10, bytes: 16 << 20, segments: 100_000 };
const manifestSchema = z.array(z.object({ name: z.string().optional() }));

/** A large object is unreadable without its segments, which keep their names. */
export async function findSegments(
  manifests: Rows,
  stored: StoredObjects,
  limit = MANIFEST.segments,
): Promise<KeyRange[]> {
  const found = new Map<string, KeyRange>();
  let rows = manifests;
  for (let depth = 0; depth < MANIFEST.depth; depth++) {
    const added: KeyRange[] = [];
    for await (const range of segmentRanges(rows, stored)) {
      if (!found.has(range.to)) added.push(range);
      if (found.set(range.to, range).size > limit)
        throw new ArchipelagoError('invalid-argument', `the object or folder has more than ${limit} segments`, {
          hint: 'restore its bucket',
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
