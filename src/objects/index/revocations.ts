/**
 * Records when each kind of access was last revoked. A restore could not otherwise distinguish a revocation from the
 * loss that it is meant to undo.
 */
import { type Clock, supports } from '../../base/index.ts';
import { accessKindOf } from '../auth/acl.ts';
import { containerEntry, containerOf } from '../codec.ts';
import { containerKey } from '../core/keys.ts';
import type { AccessKind, Headers, Revocations } from '../core/records.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { Step } from './step.ts';

/** Returns the kinds of access that a change of metadata reduces. */
export function revokedByHeaders(before: Headers, after: Headers): AccessKind[] {
  return Object.entries(before).flatMap(([name, value]) => {
    const kind = accessKindOf(name);
    if (kind === null || after[name] === value) return [];
    const entries = after[name]?.split(',') ?? [];
    const mayOnlyAdd = kind !== 'urlKey' && !entries.some((entry) => entry.startsWith('.r:-'));
    return mayOnlyAdd && value.split(',').every((entry) => entries.includes(entry)) ? [] : kind;
  });
}

export function withRevocations<Stored extends Revocations>(
  step: Step,
  clock: Clock,
  record: Stored,
  kinds: readonly AccessKind[],
): Stored {
  if (kinds.length === 0 || !supports(step.level, 'accessReset')) return record;
  const revokedAtMs = { ...record.revokedAtMs };
  for (const kind of kinds) revokedAtMs[kind] = Math.max(clock.wallMs(), revokedAtMs[kind] ?? 0);
  return { ...record, revokedAtMs };
}

/** Must follow the step's other changes to the container's record. */
export function noteRevocation(step: Step, clock: Clock, place: ContainerName, kind: AccessKind): void {
  const key = containerKey(place.account, place.container);
  const before = containerOf(step.get(key));
  const after = before && withRevocations(step, clock, before, [kind]);
  if (after !== null && after !== before) step.put(containerEntry(key, after));
}
