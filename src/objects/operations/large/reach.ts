/**
 * A manifest must not reach what its writer may not read. A download uses the reader's rights, so a reader with more
 * rights would pass the segments on to the writer, with a presigned URL or a public copy.
 */
import { LISTED_AT_ONCE } from '../../calls.ts';
import type { ObjectKey } from '../../core/keys.ts';
import { MANIFEST_HEADER, MANIFEST_LIMITS, parseDynamicManifest, parseSegmentPath } from '../../core/manifests.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { objectsIn } from '../../packed-list.ts';
import { mayReadPrefix } from '../../policy/prefixes.ts';
import { PATHS_AT_ONCE } from '../../sharing/calls.ts';
import { SHARING_LIMITS } from '../../sharing/grants.ts';
import { inPages } from '../containers.ts';
import { inspectOther, isVirtual, type RequestContext, withoutShares } from '../context.ts';
import { ownContentOf } from '../own-content.ts';
import { ObjectError } from '../types.ts';
import { entriesOf, tooManySegments } from './segments.ts';
import { mayReadSegment, writerToAuthorize } from './writer.ts';

type Writer = RequestContext<ObjectKey>;
type SegmentPath = Omit<ObjectKey, 'account'>;

const PLAIN_LISTING = { delimiter: '', marker: '', endMarker: '', reverse: false };

/** For a dynamic manifest, which also reaches the objects that get a name with its prefix later. */
export async function enforcePrefixReach(writer: Writer, container: string, prefix: string): Promise<void> {
  const { core } = writer;
  const { account } = writer.resource;
  const start = await inspectOther(writer, { account, container, name: prefix });
  if (!mayReadPrefix(start, prefix, await sharesBelow(start))) throw new ObjectError('manifest-reach');
  if (isVirtual(core, start.resource)) return;
  const nested = new StaticReach(writer);
  for await (const { name } of staticManifestsBelow(writer, container, prefix))
    await nested.enforce({ container, name });
}

/**
 * A change of metadata renews the time of a dynamic manifest. After its writer's removal, that time vouches for all
 * older static manifests below the prefix.
 */
export async function enforceRenewal(client: Writer, dynamic: ObjectRecord): Promise<void> {
  const segments = parseDynamicManifest(dynamic.headers[MANIFEST_HEADER] ?? '');
  if (segments === null) return;
  const { container, prefix } = segments;
  let reach: StaticReach | undefined;
  for await (const { name, modifiedAtMs } of staticManifestsBelow(client, container, prefix)) {
    if (modifiedAtMs <= dynamic.modifiedAtMs) continue;
    const { object } = await client.core.index.look({ account: client.resource.account, container, name });
    const writer = object && (await writerToAuthorize(client, dynamic, object));
    if (writer === null) continue;
    reach ??= new StaticReach({ ...writer, resource: client.resource });
    await reach.enforce({ container, name });
  }
}

async function* staticManifestsBelow({ core, resource }: Writer, container: string, prefix: string) {
  const { account } = resource;
  for (let [marker, count] = ['', 0]; count <= MANIFEST_LIMITS.totalSegments; count += LISTED_AT_ONCE) {
    const query = { ...PLAIN_LISTING, prefix, marker, limit: LISTED_AT_ONCE };
    const rows = objectsIn(await core.index.objects({ account, container, query })).filter((row) => 'name' in row);
    yield* rows.filter(({ sloEtag }) => sloEtag !== undefined);
    if (rows.length < LISTED_AT_ONCE) return;
    marker = rows.at(-1)!.name;
  }
  throw tooManySegments(resource);
}

async function sharesBelow({ core, resource: { account, container, name }, found }: Writer) {
  if (!found.sharing?.share) return [];
  const rows = await inPages(
    { core, resource: { account } },
    { ...PLAIN_LISTING, prefix: name, limit: SHARING_LIMITS.pathsInFlight },
    (query) => core.index.sharedPaths({ account, container, query, reader: null, linksOnly: false }),
    PATHS_AT_ONCE,
  );
  return rows.filter((row) => 'name' in row);
}

/** Authorizes the segments of stored static manifests, at every depth. */
export class StaticReach {
  private readonly writer: Writer;
  private readonly target: SegmentPath | undefined;
  private readonly manifests = new Set<string>();
  /** The containers in which the writer may read every object, which saves a lookup for each. */
  private readonly openContainers = new Set<string>();
  private visited = 0;

  /** `target` is the object that a move of the manifest replaces, and so must not be a segment. */
  constructor(writer: Writer, target?: SegmentPath) {
    this.writer = writer;
    this.target = target;
  }

  /** One manifest at a time is in memory. */
  async enforce(manifest: SegmentPath): Promise<void> {
    const pending = this.isNew(manifest) ? [manifest] : [];
    for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
      const record = await this.open(path);
      if (record?.slo === undefined) continue;
      for await (const entry of entriesOf(this.writer, ownContentOf(this.writer.core, path.name, record))) {
        if (++this.visited > MANIFEST_LIMITS.totalSegments) throw tooManySegments(this.writer.resource);
        if ('data' in entry) continue;
        const segment = parseSegmentPath(entry.name)!;
        if (segment.container === this.target?.container && segment.name === this.target.name)
          throw new ObjectError('own-segment');
        if (entry.sub_slo && this.isNew(segment)) pending.push(segment);
        else if (!this.openContainers.has(segment.container)) await this.open(segment);
      }
    }
  }

  private isNew({ container, name }: SegmentPath): boolean {
    const path = `${container}/${name}`;
    if (this.manifests.has(path)) return false;
    this.manifests.add(path);
    return true;
  }

  /** A missing segment may return, so the writer needs the right to read its name too. */
  private async open({ container, name }: SegmentPath) {
    const segment = await inspectOther(this.writer, { account: this.writer.resource.account, container, name });
    if (!(await mayReadSegment(segment))) throw new ObjectError('manifest-reach');
    if (isVirtual(segment.core, segment.resource)) return null;
    if (mayReadPrefix(withoutShares(segment), '', [])) this.openContainers.add(container);
    return segment.found.object;
  }
}
