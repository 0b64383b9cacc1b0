/**
 * Records when each kind of access was last revoked. A restore could not otherwise distinguish a revocation from the
 * loss that it is meant to undo.
 */
import type { Clock } from '../../base/index.ts';
import { containerEntry, containerOf } from '../codec.ts';
import { containerKey } from '../core/keys.ts';
import type { AccessKind, Revocations } from '../core/records.ts';
import type { SharedPath } from '../sharing/paths.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { Step } from './step.ts';

export function withRevocations<Stored extends Revocations>(
  clock: Clock,
  record: Stored,
  kinds: readonly AccessKind[],
): Stored {
  if (kinds.length === 0) return record;
  const revokedAtMs = { ...record.revokedAtMs };
  for (const kind of kinds) revokedAtMs[kind] = Math.max(clock.wallMs(), revokedAtMs[kind] ?? 0);
  return { ...record, revokedAtMs };
}

/** Must follow the step's other changes to the container's record. */
export function noteRevocation(step: Step, clock: Clock, place: ContainerName, kind: AccessKind): void {
  const key = containerKey(place.account, place.container);
  const before = containerOf(step.get(key));
  const after = before && withRevocations(clock, before, [kind]);
  if (after !== null && after !== before) step.put(containerEntry(key, after));
}

/** A share or link that moves to another bucket can be revoked there, which a restore of this one would not find. */
export function noteDeparture(step: Step, clock: Clock, place: ContainerName, { grants, link }: SharedPath): void {
  step.changeAtEnd(() => {
    if (grants.length > 0) noteRevocation(step, clock, place, 'share');
    if (link !== '') noteRevocation(step, clock, place, 'link');
  });
}

/** Returns the account with the times of a bucket that is being deleted. No folder can take a link's name in it. */
export function withRevocationsOf<Stored extends Revocations>(account: Stored, bucket: Revocations): Stored {
  const { folderLink: _, ...times } = bucket.revokedAtMs ?? {};
  if (Object.keys(times).length === 0) return account;
  const revokedAtMs = { ...account.revokedAtMs };
  for (const [kind, atMs] of Object.entries(times) as [AccessKind, number][])
    revokedAtMs[kind] = Math.max(atMs, revokedAtMs[kind] ?? 0);
  return { ...account, revokedAtMs };
}
