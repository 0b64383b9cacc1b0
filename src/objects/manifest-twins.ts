/**
 * Two large objects are *twins* if both are current and have equal manifests. Swift clients delete the segments with a
 * manifest, so the deletion of one twin destroys the other. The index has no references from segments to manifests, so
 * finding a twin takes a scan of the account.
 *
 * Invariant: a restore creates no twin of an object that was current at this scan.
 */
import { LISTED_AT_ONCE, type ObjectCalls, type PackedList } from './calls.ts';
import type { ObjectKey } from './core/keys.ts';
import type { ListQuery } from './core/listing.ts';
import { identifySegments, type Manifest } from './core/manifests.ts';
import { containersIn, listInParts, objectsIn } from './packed-list.ts';

export class CurrentManifests {
  private readonly names = new Map<string, ObjectKey[]>();

  static async scan(index: ObjectCalls, account: string, keepAlive?: () => void): Promise<CurrentManifests> {
    const manifests = new CurrentManifests();
    for await (const buckets of listPages((query) => index.containers({ account, query }), keepAlive))
      for (const bucket of containersIn(buckets))
        if ('name' in bucket) await manifests.scanBucket(index, { account, container: bucket.name }, keepAlive);
    return manifests;
  }

  add(key: ObjectKey, manifest: Manifest): void {
    const id = identifySegments(manifest);
    if (id === null) return;
    const keys = this.names.get(id) ?? [];
    keys.push(key);
    this.names.set(id, keys);
  }

  /** Returns the twin that the manifest would have under this name. One that has the name already gains none. */
  findTwin({ container, name }: ObjectKey, manifest: Manifest): ObjectKey | null {
    const keys = this.names.get(identifySegments(manifest) ?? '') ?? [];
    return keys.some((key) => key.container === container && key.name === name) ? null : (keys[0] ?? null);
  }

  private async scanBucket(index: ObjectCalls, bucket: Omit<ObjectKey, 'name'>, keepAlive?: () => void) {
    for await (const page of listPages((query) => index.objects({ ...bucket, query }), keepAlive))
      for (const row of objectsIn(page)) {
        if (!('name' in row) || (!row.isDynamic && row.sloEtag === undefined)) continue;
        const key = { ...bucket, name: row.name };
        const manifest = row.isDynamic
          ? (await index.look(key)).object
          : { etag: row.etag, slo: { size: row.bytes, etag: row.sloEtag! }, headers: {} };
        if (manifest !== null) this.add(key, manifest);
      }
  }
}

async function* listPages(list: (query: ListQuery) => Promise<PackedList>, keepAlive?: () => void) {
  const query = { prefix: '', delimiter: '', endMarker: '', reverse: false, limit: LISTED_AT_ONCE };
  for (let marker: string | undefined = ''; marker !== undefined; ) {
    keepAlive?.();
    const page: PackedList = await listInParts({ ...query, marker }, list);
    yield page;
    marker = page.names.at(-1);
  }
}
