/**
 * The segments that belong to a large object: those in `BUCKET_segments`, unless another manifest refers to them. The
 * index has no references from segments to manifests, so finding those takes a scan.
 */
import { collect, forEachBounded } from '../../../base/index.ts';
import type { ListedVersion } from '../../calls.ts';
import type { ObjectKey } from '../../core/keys.ts';
import {
  isManifest,
  MANIFEST_HEADER,
  parseDynamicManifest,
  parseSegmentPath,
  segmentBucketOf,
} from '../../core/manifests.ts';
import type { DeletionLabel } from '../../core/moves.ts';
import type { AccountRecord, ObjectRecord } from '../../core/records.ts';
import { numberOf } from '../../core/versions.ts';
import { containersIn } from '../../packed-list.ts';
import type { ContainerName } from '../../sharing/records.ts';
import { inPages } from '../containers.ts';
import { hasOwnerRole, inspectOther, type RequestContext } from '../context.ts';
import { allowsEffect } from '../effects.ts';
import { ownContentOf } from '../own-content.ts';
import { scanVersions } from '../version-scans.ts';
import { entriesOf } from './segments.ts';

/** In an account with more objects and old versions, the scan would take too long, and all segments stay. */
const MAX_SCANNED = 1_000_000;
const PARALLEL_SEGMENTS = 16;
export const EVERYTHING = { prefix: '', marker: '', delimiter: '', endMarker: '', reverse: false, limit: MAX_SCANNED };

export const isScannable = (account: AccountRecord | null): boolean =>
  account !== null && account.objects + (account.versions ?? 0) <= MAX_SCANNED;

/** Returns the prefixes of a manifest's segments in one bucket. A zero byte at the end makes a prefix a whole name. */
export async function prefixesIn(context: RequestContext, bucket: string, manifest: ObjectRecord) {
  const dynamic = parseDynamicManifest(manifest.headers[MANIFEST_HEADER] ?? '');
  if (dynamic !== null)
    return { prefixes: dynamic.container === bucket ? [dynamic.prefix] : [], isAll: dynamic.container === bucket };
  const prefixes = new Set<string>();
  let isAll = true;
  for await (const entry of entriesOf(context, ownContentOf(context.core, '', manifest))) {
    const path = 'data' in entry ? null : parseSegmentPath(entry.name);
    if (path?.container === bucket) prefixes.add(`${path.name}\0`);
    else isAll &&= path === null;
  }
  return { prefixes: [...prefixes], isAll };
}

class PrefixSet {
  private readonly prefixes = new Set<string>();
  private readonly lengths = new Set<number>();

  add(prefix: string): void {
    this.prefixes.add(prefix);
    this.lengths.add(prefix.length);
  }

  covers(name: string): boolean {
    return this.lengths.values().some((length) => this.prefixes.has(`${name}\0`.slice(0, length)));
  }
}

/** What the manifests of an account need of the segments of `bucket`. */
export class SegmentUse {
  /** The needs of the bucket's old manifests, which can read a deleted segment while it is in the trash. */
  readonly past = new PrefixSet();
  /** The needs of all other manifests. */
  readonly present = new PrefixSet();
  private readonly context: RequestContext;
  private readonly bucket: ContainerName;

  constructor(context: RequestContext, bucket: ContainerName) {
    this.context = context;
    this.bucket = bucket;
  }

  /** Returns false if the account is too large. */
  async scanAccount(): Promise<boolean> {
    const { core } = this.context;
    const { account } = this.bucket;
    const readAccount = async () => (await core.index.look({ account, container: null, name: null })).account;
    const before = await readAccount();
    if (before === null || !isScannable(before)) return false;
    const scan = async () => {
      const list = (query: typeof EVERYTHING) => core.index.containers({ account, query }).then(containersIn);
      for (const row of await inPages(this.context, EVERYTHING, list)) if ('name' in row) await this.scan(row.name);
    };
    await scan();
    // A concurrent move can take a manifest to a name that the scan has passed.
    if ((await readAccount())?.lastVersion !== before.lastVersion) await scan();
    return true;
  }

  async scan(container: string, namePrefix = '', exceptName?: string): Promise<void> {
    const { context, bucket } = this;
    const place = { account: bucket.account, container };
    for await (const row of scanVersions(context.core, place, { prefix: namePrefix })) {
      if ((!row.isDynamic && row.sloEtag === undefined) || row.name === exceptName) continue;
      const manifest = await context.core.index.findVersion({ ...place, name: row.name, version: numberOf(row) });
      if (manifest === null || !isManifest(manifest)) continue;
      const needs = row.isLatest || container !== bucket.container ? this.present : this.past;
      const { prefixes } = await prefixesIn(context, segmentBucketOf(bucket.container), manifest);
      for (const prefix of prefixes) needs.add(prefix);
    }
  }
}

interface RemovedManifest {
  readonly prefixes: readonly string[];
  /** A segment with a higher number belongs to a later upload. */
  readonly endVersion: number;
  keepsSegments: boolean;
}

/**
 * Removes the segments of one bucket's manifests, after these are gone. A manifest that has stayed protects its
 * segments like any other. What the client may not delete stays too.
 */
export class SegmentRemoval {
  private readonly manifests: RemovedManifest[] = [];
  private readonly context: RequestContext;
  private readonly bucket: ContainerName;
  private readonly segments: ContainerName;

  constructor(context: RequestContext, { account, container }: ContainerName) {
    this.context = context;
    this.bucket = { account, container };
    this.segments = { account, container: segmentBucketOf(container) };
  }

  /** The number of manifests of which a segment has stayed. */
  get incomplete(): number {
    return this.manifests.filter(({ keepsSegments }) => keepsSegments).length;
  }

  /** The object need not be a manifest. Its tombstone keeps the content of one readable after the removal. */
  async add(record: ObjectRecord | null, endVersion: number): Promise<void> {
    if (record === null || !isManifest(record)) return;
    const { prefixes, isAll } = await prefixesIn(this.context, this.segments.container, record);
    this.manifests.push({ prefixes, endVersion, keepsSegments: !isAll });
  }

  /** Deletes the segments as a Swift client would. A trash keeps them as long as their manifest. */
  delete(deletion: DeletionLabel): Promise<void> {
    return this.forEachSegment(async (segment, [newest], use) => {
      const isNeeded = segment.found.container?.versioning !== 'enabled' && use.past.covers(segment.resource.name);
      if (isNeeded || !allowsEffect(segment, 'delete')) return false;
      if (newest!.isLatest && !newest!.isMarker) {
        const conditions = { match: [newest!.sloEtag ?? newest!.etag] };
        await segment.core.index.remove({ ...segment.resource, conditions, deletion: { id: deletion.id } });
      }
      return true;
    });
  }

  /** Deletes all versions of the segments for good. Returns their bytes. */
  async purge(): Promise<number> {
    let freedBytes = 0;
    await this.forEachSegment(async (segment, versions, use) => {
      const { core, resource, trace } = segment;
      if (use.past.covers(resource.name) || !allowsEffect(segment, 'destroy-version')) return false;
      // From the oldest one, so that no version becomes current.
      for (const row of versions.toReversed()) {
        const version = numberOf(row);
        const result = await core.index.removeVersion({ ...resource, version, conditions: {} });
        if ('refused' in result && result.refused !== 'no-object') return false;
        if ('refused' in result || row.isMarker) continue;
        freedBytes += row.sloEtag === undefined ? row.bytes : 0;
        trace?.deleted?.add({ ...resource, version });
      }
      return true;
    });
    return freedBytes;
  }

  /** `remove` gets the versions of a segment, newest first, and returns false if the segment stays. */
  private async forEachSegment(
    remove: (segment: RequestContext<ObjectKey>, versions: ListedVersion[], use: SegmentUse) => Promise<boolean>,
  ): Promise<void> {
    const { context, segments } = this;
    const manifests = this.manifests.filter(({ prefixes }) => prefixes.length > 0);
    if (manifests.length === 0) return;
    const use = new SegmentUse(context, this.bucket);
    const mayRemove = hasOwnerRole(context) && (await use.scanAccount());
    for (const manifest of manifests) {
      manifest.keepsSegments ||= !mayRemove;
      for (const prefix of mayRemove ? manifest.prefixes : []) {
        const rows = await collect(scanVersions(context.core, segments, { prefix }));
        await forEachBounded(
          Map.groupBy(rows, ({ name }) => name),
          PARALLEL_SEGMENTS,
          async ([name, versions]) => {
            context.core.origin?.keepAlive();
            if (versions.some((row) => !row.isMarker && numberOf(row) > manifest.endVersion)) return;
            const segment = await inspectOther(context, { ...segments, name });
            if (use.present.covers(name) || !(await remove(segment, versions, use))) manifest.keepsSegments = true;
          },
        );
      }
    }
  }
}
