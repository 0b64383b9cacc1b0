/** A test harness for the registry. Commands go in as bytes, as Raft would apply them, and return values or errors. */
import { createHash } from 'node:crypto';
import { expect } from 'vitest';
import type { Epoch, ErrorCode, Generation, LivenessEpoch, VolumeId } from '../../src/base/index.ts';
import { decodeResult, encodeCommand } from '../../src/registry/codec.ts';
import type { Command, CommandResult, CommandValues } from '../../src/registry/commands.ts';
import type { VolumeRecord } from '../../src/registry/records.ts';
import { Registry } from '../../src/registry/registry.ts';
import type { RegistryChange } from '../../src/registry/state.ts';

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;
export const NOON = '2026-01-31T12:00:00.000Z';

/** A valid hash for an invitation secret. */
export const hashOf = (text: string) => createHash('sha256').update(text).digest('hex');

export const id = (value: number) => value as VolumeId;
export const epoch = (value: number) => value as Epoch;
export const life = (value: number) => value as LivenessEpoch;
export const generation = (value: number) => value as Generation;

type CommandOf<Type extends Command['type']> = Extract<Command, { type: Type }>;

export class RegistryHarness {
  readonly registry = new Registry();
  /** The entries that Raft's storage would hold. */
  readonly stored = new Map<string, Uint8Array>();
  readonly events: RegistryChange[] = [];
  private index = 0;
  /** The term of subsequent entries. */
  term = 1;

  constructor() {
    this.registry.onChange((change) => this.events.push(change));
  }

  applyEncoded(command: Uint8Array) {
    const { result, changes } = this.registry.apply(command, ++this.index, this.term);
    expect(new Set(changes.map(({ key }) => key)).size).toBe(changes.length);
    for (const { key, value } of changes) {
      if (value === null) this.stored.delete(key);
      else this.stored.set(key, value);
    }
    return { result, changes };
  }

  apply<Type extends Command['type']>(command: CommandOf<Type>): CommandResult<CommandValues[Type]> {
    const { result, changes } = this.applyEncoded(encodeCommand(command));
    const decoded = decodeResult<Type>(command.type, result);
    if ('error' in decoded) expect(changes).toEqual([]);
    return decoded;
  }

  /** Applies a command that must succeed. */
  do<Type extends Command['type']>(command: CommandOf<Type>): CommandValues[Type] {
    const result = this.apply<Type>(command);
    if ('error' in result)
      throw new Error(`${command.type} was refused: ${result.error.code}: ${result.error.message}`);
    return result.ok;
  }

  /** Applies a command that must fail with this code and change nothing. */
  refuse(command: Command, code: ErrorCode, message?: RegExp): void {
    const before = snapshotOf(this.registry);
    const result = this.apply(command);
    if (!('error' in result)) throw new Error(`${command.type} was not refused`);
    expect(result.error).toMatchObject({ code, message: expect.stringMatching(message ?? /./) });
    expect(snapshotOf(this.registry)).toEqual(before);
  }

  startNode(name: string, { peerId = `peer${name}`, version = '1.0.0' } = {}): LivenessEpoch {
    return this.do({
      type: 'startNode',
      name,
      peerId,
      controlAddresses: [`/dns4/${name}/tcp/1`],
      dataAddresses: [`/dns4/${name}/tcp/2`],
      version,
    }).livenessEpoch;
  }

  create(name: string, fields: Partial<CommandOf<'create'>> = {}): VolumeRecord {
    return this.do(creation(name, fields));
  }

  /** Acquires the volume with the epoch from its current record. */
  acquire(volume: VolumeId, node: string): CommandValues['acquire'] {
    return this.do({
      type: 'acquire',
      id: volume,
      node,
      livenessEpoch: this.lifeOf(node),
      epoch: this.volume(volume).epoch,
    });
  }

  handOver(volume: VolumeId, to: string): VolumeRecord {
    return this.do({
      type: 'handOver',
      id: volume,
      epoch: this.volume(volume).epoch,
      to,
      toLivenessEpoch: this.lifeOf(to),
    });
  }

  release(volume: VolumeId): VolumeRecord {
    return this.do({ type: 'release', id: volume, epoch: this.volume(volume).epoch });
  }

  reserve(volume: VolumeId): Generation {
    return this.do({ type: 'reserveGeneration', id: volume, epoch: this.volume(volume).epoch });
  }

  snapshot(volume: VolumeId, name: string): VolumeRecord {
    const held = { id: volume, epoch: this.volume(volume).epoch };
    return this.do({ type: 'snapshot', ...held, generation: this.reserve(volume), name, root: null, createdAt: NOON });
  }

  resize(volume: VolumeId, sizeBytes: number, shrink = false): VolumeRecord {
    return this.do({ type: 'resize', id: volume, epoch: this.volume(volume).epoch, sizeBytes, shrink });
  }

  volume(volume: VolumeId): VolumeRecord {
    const record = this.registry.byId(volume);
    if (record === null) throw new Error(`no volume ${volume}`);
    return record;
  }

  lifeOf(node: string): LivenessEpoch {
    return this.registry.node(node)?.livenessEpoch ?? life(0);
  }

  /** Returns a new registry loaded from this one's stored entries. */
  reload(): Registry {
    const registry = new Registry();
    registry.load(Array.from(this.stored, ([key, value]) => ({ key, value })).reverse());
    return registry;
  }
}

export function creation(name: string, fields: Partial<CommandOf<'create'>> = {}): CommandOf<'create'> {
  return {
    type: 'create',
    name,
    sizeBytes: GIB,
    blockSizeBytes: 4 * MIB,
    labels: {},
    importer: null,
    createdAt: NOON,
    ...fields,
  };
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
