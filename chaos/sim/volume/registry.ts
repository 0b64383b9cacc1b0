/**
 * The registry for simulated owners. Commands take effect immediately; the ownership scenario covers delays and losses.
 */
import {
  ArchipelagoError,
  type Epoch,
  type Generation,
  type LivenessEpoch,
  type PageRef,
  type VolumeId,
} from '../../../src/base/index.ts';
import { decodeResult, encodeCommand } from '../../../src/registry/codec.ts';
import type { Command, CommandValues, Removal, VolumeRecord } from '../../../src/registry/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { Registry } from '../../../src/registry/registry.ts';

const CREATED_AT = new Date(0).toISOString();
/** The node that runs the collectors. It never dies. */
const COLLECTING_NODE = 'collector';

export class SimRegistry {
  private readonly registry = new Registry();
  private index = 0;
  private names = 0;

  constructor() {
    this.start(COLLECTING_NODE);
  }

  create(sizeBytes: number, blockSizeBytes: number): VolumeRecord {
    const createdAt = CREATED_AT;
    const record = this.apply({
      type: 'create',
      name: this.name(),
      sizeBytes,
      blockSizeBytes,
      labels: {},
      importer: null,
      createdAt,
    });
    this.startNodesOf(record.id);
    return record;
  }

  clone(snapshotId: VolumeId): VolumeRecord {
    const record = this.apply({ type: 'clone', snapshotId, name: this.name(), sizeBytes: null, createdAt: CREATED_AT });
    this.startNodesOf(record.id);
    return record;
  }

  remove(id: VolumeId): void {
    this.apply({ type: 'remove', id, epoch: this.record(id).epoch });
  }

  record(id: VolumeId): VolumeRecord {
    const record = this.registry.byId(id);
    if (record === null) throw new Error(`volume ${id} was removed`);
    return record;
  }

  get level(): number {
    return this.registry.level;
  }

  records(): VolumeRecord[] {
    return [...this.registry.records()];
  }

  acquire(id: VolumeId): { epoch: Epoch; generation: Generation } {
    const node = nodesOf(id)[0];
    const livenessEpoch = this.registry.node(node)?.livenessEpoch;
    if (livenessEpoch === undefined) throw new Error(`there is no node ${node}`);
    const { record, generation } = this.apply({
      type: 'acquire',
      id,
      node,
      livenessEpoch,
      epoch: this.record(id).epoch,
    });
    return { epoch: record.epoch, generation };
  }

  handOver(id: VolumeId): Epoch {
    const { owner, epoch } = this.record(id);
    const to = nodesOf(id).find((node) => node !== owner?.node) as string;
    const toLivenessEpoch = this.registry.node(to)?.livenessEpoch;
    if (toLivenessEpoch === undefined) throw new Error(`there is no node ${to}`);
    return this.apply({ type: 'handOver', id, epoch, to, toLivenessEpoch }).epoch;
  }

  release(id: VolumeId): void {
    this.apply({ type: 'release', id, epoch: this.record(id).epoch });
  }

  reserve(id: VolumeId): Generation {
    return this.apply({ type: 'reserveGeneration', id, epoch: this.record(id).epoch });
  }

  cancel(id: VolumeId, generation: Generation): void {
    this.apply({ type: 'cancelReservation', id, epoch: this.record(id).epoch, generation });
  }

  snapshot(id: VolumeId, generation: Generation, root: PageRef | null): VolumeId {
    const { epoch } = this.record(id);
    return this.apply({ type: 'snapshot', id, epoch, generation, name: this.name(), root, createdAt: CREATED_AT }).id;
  }

  /** Ends the ownership of a volume whose owner has died. Each volume has its own nodes. */
  void(id: VolumeId): void {
    const { owner } = this.record(id);
    if (owner) this.start(owner.node);
  }

  beginCollection(): CommandValues['beginCollection'] {
    const livenessEpoch = this.registry.node(COLLECTING_NODE)?.livenessEpoch;
    if (livenessEpoch === undefined) throw new Error('the collecting node was started');
    return this.apply({ type: 'beginCollection', node: COLLECTING_NODE, livenessEpoch, startedAt: CREATED_AT });
  }

  raiseLevel(): void {
    while (this.level < LATEST_LEVEL) this.apply({ type: 'raiseLevel', level: this.level + 1 });
  }

  /** Returns the pending removals, and the start of a scoped cycle for them. */
  beginRemovals(): { begun: CommandValues['beginCollection']; removals: Removal[] } {
    const { nextGeneration, nextVolumeId, removals } = this.registry;
    return { begun: { cycle: 0, nextGeneration, nextVolumeId }, removals: [...removals.values()] };
  }

  finishRemovals(removals: readonly Removal[]): void {
    const result = {
      node: COLLECTING_NODE,
      startedAt: CREATED_AT,
      finishedAt: CREATED_AT,
      freedObjects: 0,
      freedBytes: 0,
    };
    this.apply({ type: 'finishRemovals', ids: removals.map(({ id }) => id), outcome: 'complete', ...result });
  }

  private startNodesOf(id: VolumeId): void {
    for (const node of nodesOf(id)) this.start(node);
  }

  /** Restarts a node, which ends its ownerships. */
  start(name: string): LivenessEpoch {
    const version = versionOf(LATEST_LEVEL);
    return this.apply({
      type: 'startNode',
      name,
      peerId: `peer${name}`,
      controlAddresses: [],
      dataAddresses: [],
      version,
    }).livenessEpoch;
  }

  private name(): string {
    return `name${++this.names}`;
  }

  apply<Type extends Command['type']>(command: Extract<Command, { type: Type }>): CommandValues[Type] {
    const { result } = this.registry.apply(encodeCommand(command), ++this.index, 1);
    const decoded = decodeResult(command.type as Type, result);
    if ('error' in decoded) throw ArchipelagoError.fromBody(decoded.error);
    return decoded.ok;
  }
}

function nodesOf(id: VolumeId): [string, string] {
  return [`a${id}`, `b${id}`];
}
