/**
 * `swift upload` derives the names of its segments from the file's name, time and size. If a large object has moved,
 * the next upload of the same file therefore writes its segments again, and both objects refer to them. Swift clients
 * delete the segments of either one without a check.
 *
 * A *reused* segment has such a name, and was written more than once. It stays while a current manifest of its bucket
 * refers to it. No other segment costs a Swift client a scan, and some of those delete the segments before their
 * manifest. This project's own clients never do, so for them every needed segment stays.
 */
import type { ObjectKey } from '../../core/keys.ts';
import { manifestBucketOf } from '../../core/manifests.ts';
import type { DeletionLabel } from '../../core/moves.ts';
import type { RequestContext } from '../context.ts';
import { ObjectError } from '../types.ts';
import { SegmentUse } from './own-segments.ts';

/** Ends with `/TIME/BYTES/SEGMENT_BYTES/NUMBER`. */
const DERIVED_NAME = /\/\d+\.\d{6}\/\d+\/\d+\/\d{8}$/;
/** What Swift clients append to the name of the manifest. */
const SEGMENT_SUFFIX = /(\/(slo|[\d.]+)){1,5}$/;

/** Scans each prefix at most once, so it must not outlive its request. */
export class ReusedSegments {
  private readonly context: RequestContext;
  private readonly leaving: ObjectKey | undefined;
  private readonly uses = new Map<string, Promise<SegmentUse>>();

  /** `leaving` is a manifest that the request deletes after its segments. */
  constructor(context: RequestContext, leaving?: ObjectKey) {
    this.context = context;
    this.leaving = leaving;
  }

  /** Only the own clients send a `deletion`. */
  async isNeeded({ container, name }: Omit<ObjectKey, 'account'>, deletion?: DeletionLabel): Promise<boolean> {
    const bucket = manifestBucketOf(container);
    if (bucket === null || (deletion === undefined && !(await this.isReused(container, name)))) return false;
    // Unless the manifest has moved, the first scan finds it, and reads only a few names.
    for (const prefix of [name.replace(SEGMENT_SUFFIX, ''), '']) {
      const key = `${bucket}\0${prefix}`;
      if (!this.uses.has(key)) this.uses.set(key, this.scan(bucket, prefix));
      if ((await this.uses.get(key)!).present.covers(name)) return true;
    }
    return false;
  }

  private async isReused(container: string, name: string): Promise<boolean> {
    if (!DERIVED_NAME.test(name)) return false;
    const { core, resource } = this.context;
    const { object } = await core.index.look({ account: resource.account, container, name });
    return object?.firstUpload !== undefined;
  }

  private async scan(container: string, prefix: string): Promise<SegmentUse> {
    const { context, leaving } = this;
    const use = new SegmentUse(context, { account: context.resource.account, container });
    await use.scan(container, prefix, leaving?.container === container ? leaving.name : undefined);
    return use;
  }
}

export async function refuseNeededSegment(context: RequestContext<ObjectKey>, deletion?: DeletionLabel): Promise<void> {
  if (await new ReusedSegments(context).isNeeded(context.resource, deletion)) throw new ObjectError('needed-segment');
}
