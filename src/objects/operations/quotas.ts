/** Sets quotas, and refuses uploads before their data is transferred. The commit makes the exact decision. */
import { containerQuota, type QuotaChange, usageOf } from '../core/quotas.ts';
import type { AccountRecord, ContainerRecord, Headers, ObjectRecord, Quota } from '../core/records.ts';
import { enforce, type RequestContext } from './context.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** Changes an account's quota together with its metadata. */
export async function setAccountQuota(context: RequestContext, quota: QuotaChange, headers: Headers): Promise<void> {
  const { core, principal, resource } = context;
  enforce(context, 'administer');
  if (!principal.identity?.isOperator) throw new ObjectError('forbidden');
  unlessRefused(await core.index.changeAccount({ account: resource.account, headers, quota, revokes: true }));
}

/**
 * Refuses an object of `bytes` that the quotas have no room for, according to the records in the context. Returns the
 * size of the largest object that fits.
 */
export async function checkQuota(context: RequestContext, bytes: number): Promise<number> {
  const rooms = roomsOf(context);
  if (rooms.every((room) => room.bytes === UNLIMITED && room.objects === UNLIMITED)) return UNLIMITED;
  const replaced = await replacedVersion(context);
  const maxBytes = Math.min(...rooms.map((room) => room.bytes)) + (replaced?.size ?? 0);
  if (bytes > maxBytes || (replaced === null && rooms.some((room) => room.objects === 0)))
    throw new ObjectError('over-quota');
  return maxBytes;
}

/** Returns the bytes that the quotas still admit, according to the records in the context. */
export const freeBytes = (context: RequestContext): number => Math.min(...roomsOf(context).map(({ bytes }) => bytes));

function roomsOf({ found: { account, container } }: RequestContext) {
  return [roomIn(account, account?.quota), roomIn(container, container && containerQuota(container))];
}

/** Returns the version that a new object would replace for good. */
async function replacedVersion({ core, resource, found }: RequestContext): Promise<ObjectRecord | null> {
  const { account, container, name } = resource;
  const versioning = found.container?.versioning;
  if (versioning === undefined) return found.object;
  if (versioning === 'enabled' || container === null || name === null) return null;
  return core.index.findVersion({ account, container, name, version: 'null' });
}

/** Fails once a body exceeds `maxBytes`. Otherwise a body without a length could fill the store. */
export async function* withinQuota(body: AsyncIterable<Uint8Array>, maxBytes: number) {
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.byteLength;
    if (bytes > maxBytes) throw new ObjectError('over-quota');
    yield chunk;
  }
}

const UNLIMITED = Number.POSITIVE_INFINITY;

function roomIn(record: AccountRecord | ContainerRecord | null, quota: Quota | null | undefined) {
  const used = usageOf(record);
  const room = (limit: keyof Quota) => Math.max(0, (quota?.[limit] ?? UNLIMITED) - used[limit]);
  return { bytes: room('bytes'), objects: room('objects') };
}
