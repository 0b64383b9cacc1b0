/** The registry driver with the assertions and sample records of tests. */
import { createHash } from 'node:crypto';
import { expect } from 'vitest';
import { type CommandOf, NOON, RegistryDriver } from '../../chaos/fixtures/registry.ts';
import type { Epoch, ErrorCode, Generation, LivenessEpoch, VolumeId } from '../../src/base/index.ts';
import type { Command } from '../../src/registry/commands.ts';
import type { Registry } from '../../src/registry/registry.ts';

export { creation, GIB, KIB, MIB, NOON } from '../../chaos/fixtures/registry.ts';

/** A valid hash for an invitation secret. */
export const hashOf = (text: string) => createHash('sha256').update(text).digest('hex');

export const id = (value: number) => value as VolumeId;
export const epoch = (value: number) => value as Epoch;
export const life = (value: number) => value as LivenessEpoch;
export const generation = (value: number) => value as Generation;

export class RegistryHarness extends RegistryDriver {
  refuse(command: Command, code: ErrorCode, message?: RegExp): void {
    expectRefusal(this, command, code, message);
  }
}

/** Applies a command that must fail with this code and change nothing. */
export function expectRefusal(driver: RegistryDriver, command: Command, code: ErrorCode, message?: RegExp): void {
  const before = snapshotOf(driver.registry);
  const result = driver.apply(command);
  if (!('error' in result)) throw new Error(`${command.type} was not refused`);
  expect(result.error).toMatchObject({ code, message: expect.stringMatching(message ?? /./) });
  expect(snapshotOf(driver.registry)).toEqual(before);
}

type ScheduleDefinition = CommandOf<'createSchedule'>['schedule'];

export function definition(name: string, fields: Partial<ScheduleDefinition> = {}): ScheduleDefinition {
  const settings = { labels: { tier: 'gold' }, cron: '@hourly', keep: 1, target: null };
  return { scheduleId: '1'.repeat(16), name, ...settings, createdAt: NOON, ...fields };
}

/** Returns every record as JSON, without the level at which it was written. */
export function entriesOf(registry: Registry): string[] {
  return Array.from(registry.entries(), ({ key, value }) => `${key} ${Buffer.from(value.subarray(1))}`).sort();
}

/** Returns all state that is visible to queries. */
export function snapshotOf(registry: Registry): unknown {
  const volumes = [...registry.volumes()];
  const nodes = registry.nodes();
  const removed = registry.removedNodes();
  const invitations = registry.openInvitations(0);
  const held = nodes.map(({ name }) => [name, registry.volumesOf(name).map((record) => record.id)]);
  for (const record of volumes) expect(registry.byId(record.id)).toBe(record);
  const collection = registry.collection();
  const files = { users: registry.users(), secret: registry.tokenSecret, s3Secret: registry.s3Secret ?? undefined };
  return JSON.parse(
    JSON.stringify({
      volumes,
      nodes,
      removed: sortedBy(removed, 'name'),
      invitations: sortedBy(invitations, 'id'),
      tokens: registry.tokens().length === 0 ? undefined : registry.tokens(),
      schedules: registry.schedules.size === 0 ? undefined : sortedBy([...registry.schedules.values()], 'name'),
      standby: registry.standby ?? undefined,
      held,
      collection,
      files,
    }),
  );
}

/** A reloaded registry has these in a different order. */
function sortedBy<Key extends string>(values: readonly { readonly [K in Key]: string }[], key: Key): unknown[] {
  return [...values].sort((a, b) => (a[key] < b[key] ? -1 : 1));
}

/**
 * Sets up nodes a and b, volume 1 `disk` owned by a in epoch 1, its snapshot 2 `base`, and generation 3 reserved for
 * another snapshot.
 */
export function ownedDisk(): RegistryHarness {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.startNode('b');
  harness.create('disk');
  harness.acquire(id(1), 'a');
  harness.snapshot(id(1), 'base');
  harness.reserve(id(1));
  return harness;
}
