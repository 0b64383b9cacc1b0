/**
 * Admits a first copy only if it fits, because a full store would stop the updates of all other groups.
 *
 * A **first copy** transfers volumes that have no replica yet. It needs their data, less what its checkpoints have. If
 * that does not fit, the volumes with a **seed**, a local relative whose blocks they may share, are counted as free.
 *
 * Invariant: an admitted copy fits the reported free space together with what the copies in flight have yet to take,
 * and with headroom for updates. A copy reserves its space in the step that checks it, so two never count on the same
 * space. All figures are those of one storage class.
 */
import { ArchipelagoError, DEFAULT_CLASS } from '../../../base/index.ts';
import { sizeWithUnit } from '../../../terminal/sizes.ts';
import type { FollowerContext } from '../methods.ts';
import { groupByClass } from './classes.ts';
import type { LocalCopies } from './local-copies.ts';
import { dataBytesOf, type Group, type GroupMember } from './plan.ts';
import { withSeed } from './seeds.ts';

/** This share of the other groups' data must stay free for their updates, but no more than the copy itself needs. */
const HEADROOM = 0.1;

export const STORE_FULL = "the standby's store is full";
export const STORE_FULL_HINT = 'enlarge the store, or remove volumes from it or from the schedule at the primary';

/** Nothing was fetched. */
export class StoreFullError extends ArchipelagoError {
  readonly neededBytes: number;

  constructor(copyBytes: number, otherBytes: number, availableBytes: number, className: string) {
    const others = otherBytes > 0 ? `, and the other volumes ${sizeWithUnit(otherBytes)}` : '';
    const need = `the first copy needs ${sizeWithUnit(copyBytes)}${others}`;
    const place = className === DEFAULT_CLASS ? 'it' : `the class '${className}'`;
    super('no-space', `${STORE_FULL}: ${place} has ${sizeWithUnit(availableBytes)} available, but ${need}`, {
      hint: STORE_FULL_HINT,
    });
    this.neededBytes = copyBytes + otherBytes;
  }
}

interface Demand {
  readonly classNames: readonly string[];
  /** The data of all followed volumes, by class. */
  readonly dataBytes: ReadonlyMap<string, number>;
  /** Sets the space that this copy will take. Returns what all copies in flight had yet to take before. */
  reserve(className: string, bytes: number): number;
}

/** Returns the available bytes of each class that these members use. */
export async function measureClasses(members: Group, classNames: readonly string[], { request }: FollowerContext) {
  const available = new Map<string, number | null>();
  for (const className of groupByClass(members, classNames).keys())
    available.set(className, await request('measureStore', { className }));
  return available;
}

/** Throws `StoreFullError`. A store that does not report its space admits every copy. */
export async function admit(group: Group, copies: LocalCopies, demand: Demand, context: FollowerContext) {
  const { replicas, partials } = copies;
  const added = group.filter(({ header }) => !replicas.has(header.volumeId));
  const available = await measureClasses(added, demand.classNames, context);
  const refusalIn = (className: string, members: readonly GroupMember[]) => {
    const availableBytes = available.get(className) ?? Infinity;
    const copied = members.reduce(
      (sum, { header }) => sum + (partials.get(header.volumeId)?.copied?.dataBytes ?? 0),
      0,
    );
    const copyBytes = Math.max(0, dataBytesOf(members) - copied);
    const headroom = Math.min(
      copyBytes,
      Math.ceil(HEADROOM * ((demand.dataBytes.get(className) ?? 0) - dataBytesOf(members))),
    );
    const otherBytes = demand.reserve(className, copyBytes) + headroom;
    if (copyBytes === 0 || copyBytes + otherBytes <= availableBytes) return null;
    for (const each of available.keys()) demand.reserve(each, 0);
    return new StoreFullError(copyBytes, otherBytes, availableBytes, className);
  };
  const refusalOf = (members: readonly GroupMember[]) => {
    for (const [className, own] of groupByClass(members, demand.classNames)) {
      const refusal = refusalIn(className, own);
      if (refusal !== null) return refusal;
    }
    return null;
  };
  if (refusalOf(added) === null) return;
  // A volume with a seed may share all its blocks with that.
  const unseeded: GroupMember[] = [];
  for (const member of added) {
    const isWhole =
      partials.has(member.header.volumeId) || (await withSeed(member, replicas, context, async (s) => !s));
    if (isWhole) unseeded.push(member);
  }
  const refusal = refusalOf(unseeded);
  if (refusal !== null) throw refusal;
}
