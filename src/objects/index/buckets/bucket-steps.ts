/**
 * The parts of steps that change bucket claims and configurations. A claim makes a container reachable by its name
 * alone, for anonymous clients and other accounts. It lasts as long as its container.
 */
import { ArchipelagoError } from '../../../base/index.ts';
import type { ConfigurationName } from '../../buckets/calls.ts';
import {
  type BucketConfiguration,
  claimantOf,
  claimEntry,
  configurationEntry,
  configurationOf,
  revisionOf,
} from '../../buckets/records.ts';
import type { Refused, Request } from '../../calls.ts';
import { containerEntry, containerOf } from '../../codec.ts';
import { bucketKey, configurationKey, containerKey } from '../../core/keys.ts';
import type { ConfigurationKind, ContainerRecord } from '../../core/records.ts';
import type { ContainerName } from '../../sharing/records.ts';
import type { Step } from '../step.ts';

/** Each account has its own `snapshots`, and an unsigned request for one of the other names is Swift's. */
export const RESERVED_BUCKETS: ReadonlySet<string> = new Set(['snapshots', 'v1', 'auth', 'info', 'healthcheck']);
/** The configurations that matter to clients outside the account. */
const CLAIMING_KINDS: readonly ConfigurationKind[] = ['policy', 'cors'];

export function isTaken(step: Step, { account, container }: ContainerName): boolean {
  return (claimantOf(step.get(bucketKey(container))) ?? account) !== account;
}

/**
 * Claims the name if it is free, and returns the container's record afterwards. A full store does not refuse it,
 * because it accompanies changes that revoke access.
 */
export function claimName(step: Step, place: ContainerName, record: ContainerRecord): ContainerRecord {
  if (record.hasClaim || RESERVED_BUCKETS.has(place.container) || isTaken(step, place)) return record;
  step.put(claimEntry(place.container, place.account));
  return { ...record, hasClaim: true };
}

export function claimBucket(step: Step, place: ContainerName): Refused | null {
  const key = containerKey(place.account, place.container);
  const before = containerOf(step.get(key));
  if (before === null) return { refused: 'no-container' };
  const after = claimName(step, place, before);
  if (after !== before) step.put(containerEntry(key, after));
  return null;
}

/** For the step that removes the container. */
export function releaseBucket(step: Step, place: ContainerName, { hasClaim, configurations }: ContainerRecord): void {
  if (hasClaim) step.remove(bucketKey(place.container));
  for (const kind of Object.keys(configurations ?? {})) step.remove(configurationKey(kind, place));
}

export function changeConfiguration(step: Step, { text, ...name }: Request<'changeConfiguration'>): Refused | null {
  const key = containerKey(name.account, name.container);
  const before = containerOf(step.get(key));
  if (before === null) return { refused: 'no-container' };
  const { [name.kind]: previous, ...others } = before.configurations ?? {};
  if (text === null) {
    if (previous === undefined) return null;
    step.remove(configurationKey(name.kind, name));
    step.put(containerEntry(key, { ...before, configurations: others }));
    return null;
  }
  const revision = revisionOf(text);
  const entry = configurationEntry(name, { revision, text });
  // The previous value is not decoded, so that a damaged one can be replaced.
  if (entry.value.byteLength > (step.get(entry.key)?.value.byteLength ?? 0)) step.grow();
  step.put(entry);
  const after = { ...before, configurations: { ...others, [name.kind]: revision } };
  step.put(containerEntry(key, CLAIMING_KINDS.includes(name.kind) ? claimName(step, name, after) : after));
  return null;
}

export function readConfiguration(step: Step, name: ConfigurationName): BucketConfiguration | null {
  const { account, container, kind } = name;
  const revision = containerOf(step.get(containerKey(account, container)))?.configurations?.[kind];
  if (revision === undefined) return null;
  const stored = configurationOf(step.get(configurationKey(kind, name)));
  if (stored?.revision === revision) return stored;
  throw new ArchipelagoError('corrupt', `the ${kind} configuration of container ${account}/${container} is lost`, {
    hint: 'an owner of the account must set it again, or delete it',
  });
}
