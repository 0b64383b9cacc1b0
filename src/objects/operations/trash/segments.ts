/** Swift clients delete the segments of a large object with it. Without them, a restored manifest has no content. */
import { MANIFEST_HEADER, parseDynamicManifest, parseSegmentPath } from '../../core/manifests.ts';
import { objectsIn } from '../../packed-list.ts';
import { inspectOther, isVirtual } from '../context.ts';
import { enforcePrefixReach } from '../large/reach.ts';
import { entriesOf } from '../large/segments.ts';
import { mayReadSegment } from '../large/writer.ts';
import type { ObjectContext } from '../objects.ts';
import { existingRecord, ownContentOf } from '../own-content.ts';
import { ObjectError } from '../types.ts';

/** Returns `BUCKET/NAME` of a segment that is gone or has changed, or the prefix of a dynamic manifest without any. */
export async function missingSegment(manifest: ObjectContext): Promise<string | null> {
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
    return segments.length === 0 ? `${container}/${prefix}` : null;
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
