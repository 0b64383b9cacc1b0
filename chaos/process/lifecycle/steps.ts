/** The steps that activities share. Each runs its command to completion, and updates the model. */
import { sleep } from '../wait.ts';
import { command, type Outcome, RETRY_MS, type SendOptions, send } from './commands.ts';
import { Content } from './content.ts';
import { disconnect, withGuest } from './guest.ts';
import { History } from './history.ts';
import { type Subject, type Volume, VolumeViolation } from './model.ts';
import type { Operator } from './operator.ts';
import { pick, randomBytes } from './random.ts';

const BLOCK_SIZES = [64 << 10, 64 << 10, 256 << 10, 4 << 20];
export const MAX_GROWTH_BYTES = 512 << 10;
export const IF_MISSING = { ifMissing: true };
/** A node may count a guest for a moment after it has detached. */
const DETACH_ATTEMPTS = 3;

export function newSubject(operator: Operator): Subject {
  return { name: operator.newName('v'), history: new History() };
}

export async function create(
  operator: Operator,
  blockSize = pick(operator.prng, BLOCK_SIZES),
  size = blockSize + randomBytes(operator.prng, MAX_GROWTH_BYTES),
): Promise<Volume> {
  const subject = newSubject(operator);
  const body = { name: subject.name, size, blockSize };
  const view = await command(operator, subject, 'createVolume', { query: IF_MISSING, body });
  return operator.add(subject, view, new Content(size), null);
}

export function write(operator: Operator, volume: Volume, node?: string): Promise<void> {
  return withGuest(operator, volume, async (guest) => (await guest.write()) && guest.write(), node);
}

/** Writes everything from `offset` on. */
export function fill(operator: Operator, volume: Volume, offset = 0, node?: string): Promise<void> {
  const range = { offset, length: volume.content.sizeBytes - offset };
  return withGuest(operator, volume, (guest) => guest.write(range, 'write'), node);
}

export async function snapshot(operator: Operator, volume: Volume, via = operator.anyNode()): Promise<Volume> {
  const name = operator.newName('s');
  const [view, content] = await volume.content.during(() =>
    command(operator, volume, 'snapshotVolume', { name: volume.name, query: IF_MISSING, body: { name } }, { via }),
  );
  return operator.add({ name, history: volume.history }, view, content, volume);
}

/** Returns one of the volume's snapshots, and takes one if it has none. */
export async function anySnapshot(operator: Operator, volume: Volume): Promise<Volume> {
  const snapshots = operator.all('snapshot').filter(({ originId }) => originId === volume.id);
  return snapshots.length > 0 ? pick(operator.prng, snapshots) : snapshot(operator, volume);
}

export async function migrate(operator: Operator, volume: Volume, to = operator.anyNode()): Promise<void> {
  await command(operator, volume, 'migrateVolume', { name: volume.name, body: { to } });
}

export async function grow(operator: Operator, volume: Volume): Promise<void> {
  const size = volume.content.sizeBytes + randomBytes(operator.prng, MAX_GROWTH_BYTES);
  await command(operator, volume, 'resizeVolume', { name: volume.name, body: { size } });
  volume.content.resize(size);
}

/** A command that discards data, which an attached guest or a protection must prevent. */
export interface Discard {
  readonly verb: 'rm' | 'shrink' | 'revert';
  readonly volume: Volume;
  send(options: SendOptions): Promise<Outcome<unknown>>;
  /** Updates the model. */
  apply(): void;
}

export function removal(operator: Operator, volume: Volume, permanent: boolean): Discard {
  const input = { name: volume.name, query: { permanent } };
  let isInDoubt = false;
  return {
    verb: 'rm',
    volume,
    async send(options) {
      const query = { ...input.query, ifExists: isInDoubt };
      const outcome = await send(
        operator,
        volume,
        'removeVolume',
        { ...input, query },
        { ...options, ifRepeated: 'not-found' },
      );
      isInDoubt ||= outcome.isInDoubt;
      return outcome;
    },
    apply: () => void operator.volumes.delete(volume),
  };
}

export function shrinking(operator: Operator, volume: Volume, size: number, force = false): Discard {
  const input = { name: volume.name, body: { size, shrink: true, force } };
  return {
    verb: 'shrink',
    volume,
    send: (options) => send(operator, volume, 'resizeVolume', input, options),
    apply: () => volume.content.resize(size),
  };
}

export function reverting(operator: Operator, volume: Volume, to: Volume): Discard {
  const input = { name: volume.name, body: { snapshot: to.name } };
  return {
    verb: 'revert',
    volume,
    send: (options) => send(operator, volume, 'revertVolume', input, options),
    apply() {
      volume.content = to.content.copy();
    },
  };
}

/** The volume must have no guests. An unreachable node may have some for all the cluster knows, until a disconnect. */
export async function complete(operator: Operator, discard: Discard): Promise<void> {
  const { volume, verb } = discard;
  for (let attempts = 1; (await discard.send({ refusals: ['in-use'] })).refusal !== null; attempts++) {
    if (attempts < DETACH_ATTEMPTS || (verb === 'rm' && !operator.site.isCalm)) await sleep(RETRY_MS);
    else if (operator.site.isCalm) throw new VolumeViolation('outcome', volume, `${verb} is refused without a guest`);
    else await disconnect(operator, volume);
  }
  discard.apply();
}

export async function restore(operator: Operator, volume: Volume, name = volume.name): Promise<void> {
  const input = { name: `id:${volume.id}`, body: { name } };
  await send(operator, volume, 'restoreFromTrash', input, { ifRepeated: 'not-found' });
  volume.name = name;
  operator.volumes.add(volume);
}

/** Removes a volume or snapshot for good, directly or through the trash. */
export async function destroy(operator: Operator, volume: Volume): Promise<void> {
  const permanent = operator.prng.chance(0.5);
  await complete(operator, removal(operator, volume, permanent));
  if (!permanent)
    await send(operator, volume, 'purgeFromTrash', { name: `id:${volume.id}` }, { ifRepeated: 'not-found' });
}
