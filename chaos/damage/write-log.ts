/** A volume with a write log. Only the situations that use it enable the log, so other volumes write in place. */
import type { LogSpace } from '../../src/blocker/index.ts';
import { RECORD_END_MS } from '../../src/mapper/durable-end.ts';
import { read } from '../sim/ownership/io.ts';
import type { Damage } from './damages.ts';
import type { RawObject } from './store.ts';
import type { Trial } from './trial.ts';

const VOLUME = 'logged';
/** It yields the smallest limit, with which a few frames fill a slot. */
const LOG_SPACE: LogSpace = { slotBytes: 2 << 20, slots: 1000, blockBytes: 1 << 30, isErasureCoded: false };
/** Earlier writers have returned their shares by then. */
const BUDGET_MS = 7000;
/** A log stays in use if its writes are at most this far apart. */
const ACTIVE_MS = 2000;
const LOGGED_WRITES = 16;
const IN_PLACE_VALUE = 200;

export const isSlot = (object: string): boolean => object.includes('/writes.');

/** An epoch that is too high looks like a later owner, as in a header. Only putting it back repairs that. */
export const isAcceptable = ({ object, attribute, kind }: Damage): boolean =>
  attribute === 'slots' || (isSlot(object) && (attribute === null || kind === 'deleted'));

export const isOfWriteLog = ({ object }: Damage, { attributes }: RawObject): boolean =>
  isSlot(object) || 'slots' in attributes;

/** Leaves data that only the slots have. The registry has recorded its frames; later ones only repeat a write. */
export async function logWrites({ cluster, client }: Trial): Promise<void> {
  await client.create(VOLUME, 4);
  await client.write(VOLUME, 3, IN_PLACE_VALUE);
  // A simulated data process has no feature level, and Ceph's statistics change in real time.
  const budget = { memoryBytes: () => LOG_SPACE.slotBytes, measure: async () => LOG_SPACE };
  Object.assign(cluster.node.data.services.logBudget!['options'], budget);
  await cluster.pass(BUDGET_MS);
  await client.write(VOLUME, 3, IN_PLACE_VALUE);
  const write = (number: number) => client.write(VOLUME, number % 3, IN_PLACE_VALUE + 1 + number, 8 * number);
  for (let number = 0; number < LOGGED_WRITES; number++) await write(number);
  for (let passedMs = 0; passedMs <= RECORD_END_MS; passedMs += ACTIVE_MS) {
    await cluster.pass(ACTIVE_MS);
    await write(0);
  }
}

export function writeAgain({ client }: Trial): Promise<void> {
  return client.write(VOLUME, 0, IN_PLACE_VALUE + 1 + LOGGED_WRITES, 1);
}

/**
 * `volume accept --i-accept-loss`. Logged writes may be lost only if frames were damaged and a request has failed. What
 * the volume has afterwards must stay, and it must take further writes.
 */
export async function acceptLoss(trial: Trial, { attribute }: Damage): Promise<void> {
  const { cluster, client } = trial;
  await cluster.until(cluster.node.admin.request('acceptVolume', { name: VOLUME, body: { acceptLoss: true } }));
  const { sectors } = client.contents.disks.get(VOLUME)!;
  if (attribute === null && trial.errors.length > 0) {
    for (const [offset, [value]] of sectors) {
      const found = await cluster.until(client.withDevice(VOLUME, (device) => read(device, offset)));
      if (found === 0 && value !== IN_PLACE_VALUE) sectors.set(offset, [0]);
    }
  }
  await client.write(VOLUME, 1, IN_PLACE_VALUE + 2 + LOGGED_WRITES, 2);
}
