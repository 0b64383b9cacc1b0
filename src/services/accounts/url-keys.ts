/** Deletes the temporary URL keys of an account and its buckets. No step grows the index, so a full store allows it. */
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import {
  type ContainerRecord,
  containersIn,
  type Headers,
  type IndexCaller,
  LISTED_AT_ONCE,
  TEMPORARY_URL_KEY,
} from '../../objects/control-process.ts';

export const EVERYTHING = { prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };
const PARALLEL_BUCKETS = 8;

/** Returns the number of deleted keys. */
export async function deleteTemporaryUrlKeys(files: IndexCaller, account: string): Promise<number> {
  const found = await files('look', { account, container: null, name: null });
  const own = removalOf(found.account?.headers ?? {}, TEMPORARY_URL_KEY);
  if (own !== null) expectDone(account, await files('changeAccount', { account, headers: own, revokes: true }));
  let count = Object.keys(own ?? {}).length;
  await forEachBucket(files, account, async (container, record) => {
    const headers = removalOf(record.headers, TEMPORARY_URL_KEY);
    if (headers === null) return;
    expectDone(
      `${account}/${container}`,
      await files('changeContainer', { account, container, headers, mayCreate: false }),
    );
    count += Object.keys(headers).length;
  });
  return count;
}

function expectDone(path: string, result: object | null): void {
  if (result !== null && 'refused' in result && result.refused !== 'no-container')
    throw new ArchipelagoError('conflict', `the temporary URL keys of /${path} were not deleted: ${result.refused}`);
}

export async function forEachBucket(
  files: IndexCaller,
  account: string,
  visit: (container: string, record: ContainerRecord) => Promise<void>,
): Promise<void> {
  for await (const names of bucketPages(files, account))
    await forEachBounded(names, PARALLEL_BUCKETS, async (container) => {
      const found = await files('look', { account, container, name: null });
      if (found.container !== null) await visit(container, found.container);
    });
}

export async function* bucketPages(files: IndexCaller, account: string): AsyncGenerator<string[]> {
  for (let marker = ''; ; ) {
    const rows = containersIn(
      await files('containers', { account, query: { ...EVERYTHING, marker, limit: LISTED_AT_ONCE } }),
    );
    const names = rows.flatMap((row) => ('name' in row ? row.name : []));
    if (names.length === 0) return;
    yield names;
    marker = names.at(-1)!;
  }
}

/** Returns the change that removes the matching headers, or null if none matches. */
export function removalOf(headers: Headers, names: RegExp): Headers | null {
  const matching = Object.keys(headers).filter((name) => names.test(name));
  return matching.length === 0 ? null : Object.fromEntries(matching.map((name) => [name, '']));
}
