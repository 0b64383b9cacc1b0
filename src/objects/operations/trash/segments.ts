/** Swift clients delete the segments of a large object with it. Without them, a restored manifest has no content. */
import { MANIFEST_HEADER, parseDynamicManifest, parseSegmentPath } from '../../core/manifests.ts';
import { objectsIn } from '../../packed-list.ts';
import { inspectOther, isVirtual } from '../context.ts';
import { enforcePrefixReach } from '../large/reach.ts';
import { entriesOf } from '../large/segments.ts';
import { mayReadSegment } from '../large/writer.ts';
import type { ObjectContext } from '../objects.ts';
import { existingRecord, ownContentOf } from '../own-content.ts';
import { readPages } from '../pacing.ts';
import { ObjectError } from '../types.ts';

/** A client may delete the segments before their manifest. Those that it deleted earlier were no part of it. */
const DELETION_MS = 3_600_000;

/** Returns `BUCKET/NAME` of a segment that is gone or has changed, or the prefix of a dynamic manifest without any. */
export async function missingSegment(manifest: ObjectContext, deletedAtMs: number): Promise<string | null> {
  const { core, resource } = manifest;
  const { account } = resource;
  const record = existingRecord(manifest);
  const dynamic = parseDynamicManifest(record.headers[MANIFEST_HEADER] ?? '');
  if (dynamic !== null) {
    const { container, prefix } = dynamic;
    await enforcePrefixReach(manifest, container, prefix);
    if (core.virtual.has(container)) return null;
    const query = { prefix, limit: 1, marker: '', delimiter: '', endMarker: '', reverse: false };
    const segments = objectsIn(await core.index.objects({ account, container, query }));
    const name = segments.length === 0 ? prefix : await deletedSegment(manifest, dynamic, deletedAtMs - DELETION_MS);
    return name === null ? null : `${container}/${name}`;
  }
  for await (const entry of entriesOf(manifest, ownContentOf(core, resource.name, record))) {
    if ('data' in entry) continue;
    const { container, name } = parseSegmentPath(entry.name)!;
    const segment = await inspectOther(manifest, { account, container, name });
    if (!(await mayReadSegment(segment))) throw new ObjectError('manifest-reach');
    const { object } = segment.found;
    if (!isVirtual(core, segment.resource) && (object?.slo ?? object)?.etag !== entry.hash)
      return `${container}/${name}`;
  }
  return null;
}

/** A dynamic manifest does not list its segments, so only the trash shows that one is missing. */
async function deletedSegment(
  manifest: ObjectContext,
  { container, prefix }: { readonly container: string; readonly prefix: string },
  sinceMs: number,
): Promise<string | null> {
  const { core, resource } = manifest;
  const range = { account: resource.account, container, prefix, cursor: '' };
  const isManifestItself = (name: string) => container === resource.container && name === resource.name;
  let found: string | null = null;
  await readPages(manifest, async () => {
    const { rows, next } = await core.index.restorableVersions(range);
    const deleted = rows.filter((row) => 'name' in row);
    found = deleted.find(({ name, replacedAtMs }) => replacedAtMs >= sinceMs && !isManifestItself(name))?.name ?? null;
    range.cursor = next ?? '';
    return found === null && next !== null;
  });
  return found;
}
