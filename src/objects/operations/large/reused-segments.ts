/**
 * `swift upload` derives the names of its segments from the file's name, time and size. If a large object has moved,
 * the next upload of the same file therefore writes its segments again, and both objects refer to them. Swift clients
 * delete the segments of either one without a check.
 *
 * A *reused* segment has such a name, and was written more than once. It stays while a current manifest of its bucket
 * refers to it. No other segment costs a scan.
 */
import type { ObjectKey } from '../../core/keys.ts';
import { manifestBucketOf } from '../../core/manifests.ts';
import type { RequestContext } from '../context.ts';
import { ObjectError } from '../types.ts';
import { SegmentUse } from './own-segments.ts';

/** Ends with `/TIME/BYTES/SEGMENT_BYTES/NUMBER`. */
const DERIVED_NAME = /\/\d+\.\d{6}\/\d+\/\d+\/\d{8}$/;

/** Scans each bucket at most once, so it must not outlive its request. */
export class ReusedSegments {
  private readonly context: RequestContext;
  private readonly leaving: ObjectKey | undefined;
  private readonly uses = new Map<string, Promise<SegmentUse>>();

  /** `leaving` is a manifest that the request deletes after its segments. */
  constructor(context: RequestContext, leaving?: ObjectKey) {
    this.context = context;
    this.leaving = leaving;
  }

  async isNeeded({ container, name }: { readonly container: string; readonly name: string }): Promise<boolean> {
    const bucket = manifestBucketOf(container);
    if (bucket === null || !DERIVED_NAME.test(name)) return false;
    const { core, resource } = this.context;
    const { object } = await core.index.look({ account: resource.account, container, name });
    if (object?.firstUpload === undefined) return false;
    if (!this.uses.has(bucket)) this.uses.set(bucket, this.scan(bucket));
    return (await this.uses.get(bucket)!).present.covers(name);
  }

  private async scan(container: string): Promise<SegmentUse> {
    const { context, leaving } = this;
    const use = new SegmentUse(context, { account: context.resource.account, container });
    await use.scan(container, leaving?.container === container ? leaving.name : undefined);
    return use;
  }
}

export async function refuseNeededSegment(context: RequestContext<ObjectKey>): Promise<void> {
  if (await new ReusedSegments(context).isNeeded(context.resource)) throw new ObjectError('needed-segment');
}
