/** What volumes need of the process that they live in. One function of `src/node` fills it. */
import type { Clock, Epoch, LivenessEpoch, Log, Turns } from '../base/index.ts';
import type { BlockStore } from '../blocker/index.ts';
import type { PageCache } from '../mapper/index.ts';
import type { Link } from '../net/index.ts';
import type { Command, CommandValues } from '../registry/index.ts';
import type { AnsweredChanges, AnsweredWindows } from './forwarding/sequences.ts';
import type { Lease } from './lease.ts';
import type { IoMeter } from './meter.ts';
import type { Preparation } from './preparation.ts';
import type { MergePace } from './serving/merge.ts';

/** The narrow way to the registry. */
export interface RegistryPort {
  /**
   * Resolves when the command was applied, after this process has been told of the records that it changed. It retries
   * until the outcome is known, however long a quorum is away: who proposed a handover or a snapshot must not go on
   * before. Rejects with the registry's refusal.
   */
  propose<Type extends Command['type']>(command: Extract<Command, { type: Type }>): Promise<CommandValues[Type]>;
}

/** What the owner before says at last, when nothing changes any more. */
export interface LastWord {
  readonly nextPageSequence: number;
  /** Changes of other nodes that were done, and that these may send again. */
  readonly answered: readonly AnsweredChanges[];
  /** An administrator wants the volume here. */
  readonly placed: boolean;
}

/** All that the owner before has told this process. It counts for one handover only. */
export interface HandOverState extends LastWord {
  readonly epoch: Epoch;
  readonly prepared: Preparation;
}

/** Of a volume that is served here as its owner. */
export interface Ownership {
  readonly epoch: Epoch;
  readonly sinceMs: number;
  /** An administrator wanted the volume here. */
  readonly placed: boolean;
  /** Forwarded changes that were done under it, or are known to have been. */
  readonly answered: AnsweredWindows;
}

export interface VolumeContext {
  readonly node: string;
  /** Of this process: acquisitions name it. */
  readonly livenessEpoch: () => LivenessEpoch;
  readonly registry: RegistryPort;
  /** The cluster's feature level, as far as this node has applied the registry's log. */
  readonly level: () => number;
  readonly blockStore: BlockStore;
  /** All volumes of a node that died come at once. */
  readonly takeovers: Turns;
  readonly pageCache: PageCache;
  /** Of the present liveness epoch: what is acquired now is answered for as long as this one holds. */
  readonly lease: () => Lease;
  readonly bootId: string;
  readonly clock: Clock;
  readonly log: Log;
  /** The bulk link to another node's data process; null for a node that is not known. */
  readonly linkTo: (node: string) => Link | null;
  /** Paces the merges of layered blocks; null: there are none. */
  readonly mergePace: MergePace | null;
  /** How long I/O is held while nobody can serve it, before it fails. */
  readonly ioTimeoutMs: number;
  /** Without it nothing is counted. */
  readonly meter?: IoMeter;
}
